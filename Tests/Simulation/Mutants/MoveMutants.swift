/// Bugs in planned moves. The first ones undo fixes from the git history, and name their commits.
let moveMutants = mendedMoveMutants + safetyMoveMutants

private let mendedMoveMutants = [
    Mutant(
        name: "a silent borrower makes the leader end its connections", source: "33c0ad7d", file: "PlannedMove.swift",
        original: "guard case .loan(let move, let isRetry) = handover,",
        mutated: "guard !MUTANT, case .loan(let move, let isRetry) = handover,"),
    Mutant(
        name: "a transfer is dropped while a loan moves", source: "fafcc7c6", file: "AddressOwnership.swift",
        original: "guard !isBusy, !isReadyToStop else { return }",
        mutated:
            "if MUTANT, case .loan = move { requestedTransfer = nil }; guard !isBusy, !isReadyToStop else { return }",
        firstSeed: 470),
    Mutant(
        name: "a stalled move drops its connections without reporting them", source: "3bc5b2b2",
        file: "PlannedMove.swift",
        original: ": .abandon(offeredTo: migration.recipient)",
        mutated: ": MUTANT ? .discard : .abandon(offeredTo: migration.recipient)"),
    Mutant(
        name: "a cancelled move removes the records of the holder", source: "3bc5b2b2",
        file: "ConnectionRebuildRecordTable.swift",
        original: "retain { $0.key.move != move }", mutated: "retain { !MUTANT && $0.key.move != move }", firstSeed: 27),
    Mutant(
        name: "a late offer hides the records of the holder", source: "3bc5b2b2", file: "AddressView.swift",
        original: "&& loans.permitsHandover(addresses, from: node, to: raft)",
        mutated: "&& (MUTANT || loans.permitsHandover(addresses, from: node, to: raft))", firstSeed: 1048),
    Mutant(
        name: "a connection that its client has closed counts as lost", source: "5f3d47e1", file: "PlannedMove.swift",
        original: "- export.closedByClients)", mutated: "- (MUTANT ? 0 : export.closedByClients))"),
    Mutant(
        name: "a stopping leader ends its relay before the next holder is there", source: "432ab8a7",
        file: "PlannedMove.swift",
        original: "case (.stop, .leadership) where !isLeader",
        mutated: "case (.stop, .leadership) where !MUTANT && !isLeader"),
]

private let safetyMoveMutants = [
    Mutant(
        name: "TLS sessions resume without the recipient's confirmation", source: "at most one copy of a session",
        file: "PlannedMove.swift",
        original: "migration?.isWithdrawalConfirmed = isConfirmed",
        mutated: "migration?.isWithdrawalConfirmed = MUTANT || isConfirmed",
        firstSeed: 87),
    Mutant(
        name: "connections resume although the offer stands", source: "one node serves a connection",
        file: "PlannedMove.swift",
        original: "let resumes = migration.isWithdrawn &&", mutated: "let resumes = MUTANT || migration.isWithdrawn &&",
        firstSeed: 224),
    Mutant(
        name: "connections are exported while packets still arrive", source: "step 3", file: "PlannedMove.swift",
        original: "case .blockingAllPackets: return cluster.ingressBlock == .everything",
        mutated: "case .blockingAllPackets: return MUTANT || cluster.ingressBlock == .everything", firstSeed: 128,
        scenario: "interruptedExport"),
    Mutant(
        name: "a surrender is confirmed while addresses are on the machine", source: "Raft thesis, section 3.10",
        file: "AddressOwnership.swift",
        original: "share == .anycast || isClear else", mutated: "MUTANT || share == .anycast || isClear else",
        firstSeed: 3392),
    Mutant(
        name: "a transfer is dropped during a withdrawal", source: "found here",
        file: "AddressOwnership.swift",
        original: "if isBusy, conditions.now >= stopDeadline {",
        mutated:
            "if MUTANT, move == .withdrawal { requestedTransfer = nil }; if isBusy, conditions.now >= stopDeadline {",
        firstSeed: 1229),
    Mutant(
        name: "new clients stay blocked after a failed migration", source: "found here", file: "PlannedMove.swift",
        original: "?? block(.nothing, in: .unblockingForDrain, conditions)",
        mutated: "?? (MUTANT ? awaitRequests(conditions) : block(.nothing, in: .unblockingForDrain, conditions))"),
    Mutant(
        name: "a loan to a dead node gets its second attempt at once", source: "found here",
        file: "AddressOwnership.swift",
        original: "conditions.now >= loanRetryAt ?? .zero", mutated: "MUTANT || conditions.now >= loanRetryAt ?? .zero"),
    Mutant(
        name: "a partitioned move reports its connections only once", source: "found here",
        file: "VirtualIPOwnershipTracker.swift",
        original: "flows.filter { lost.contains(", mutated: "flows.filter { !MUTANT && lost.contains("),
    Mutant(
        name: "an offer is committed after its address has left and returned", source: "found here",
        file: "PlannedMove.swift", original: "let isCurrent = migration",
        mutated: "let isCurrent = MUTANT || migration", firstSeed: 536, scenario: "interruptedExport"),
    Mutant(
        name: "a handover that has failed discards the connections", source: "found here", file: "PlannedMove.swift",
        original: "hasEvent || !isComplete &&", mutated: "hasEvent || !MUTANT && !isComplete &&", firstSeed: 103),
    Mutant(
        name: "a copy whose withdrawal was lost is trusted", source: "found here", file: "ImportedConnections.swift",
        original: "if now - moves[index].lastBatchAt <", mutated: "if MUTANT || now - moves[index].lastBatchAt <",
        firstSeed: 315),
    Mutant(
        name: "dropped connections are forgotten when their address returns", source: "found here",
        file: "VirtualIPOwnershipTracker.swift",
        original: "} + returned", mutated: "} + (MUTANT ? [] : returned)", firstSeed: 2, scenario: "longOutage"),
]
