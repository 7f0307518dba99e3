/// Bugs in planned moves. The first ones undo fixes from the git history, and name their commits.
let moveMutants = mendedMoveMutants + safetyMoveMutants

private let mendedMoveMutants = [
    Mutant(
        name: "a silent borrower makes the leader end its connections", source: "33c0ad7d", file: "Departure.swift",
        original: "if isLoan, case .draining = first", mutated: "if !MUTANT, isLoan, case .draining = first"),
    Mutant(
        name: "a transfer is dropped while a loan moves", source: "fafcc7c6", file: "AddressOwnership.swift",
        original: "guard !isBusy, !isReadyToStop else { return }",
        mutated:
            "if MUTANT, case .loan = move { requestedTransfer = nil }; guard !isBusy, !isReadyToStop else { return }",
        firstSeed: 470),
    Mutant(
        name: "a stalled move drops its connections without reporting them", source: "3bc5b2b2",
        file: "MoveAttempt+Migration.swift",
        original: "return .abandon(offeredTo: recipient)",
        mutated: "return MUTANT ? .discard : .abandon(offeredTo: recipient)"),
    Mutant(
        name: "a cancelled move removes the records of the holder", source: "3bc5b2b2",
        file: "ConnectionRebuildRecordTable.swift",
        original: "retain { $0.key.move != move }", mutated: "retain { !MUTANT && $0.key.move != move }", firstSeed: 27),
    Mutant(
        name: "a late offer hides the records of the holder", source: "3bc5b2b2", file: "AddressView.swift",
        original: "&& loans.permitsHandover(addresses, from: node, to: raft)",
        mutated: "&& (MUTANT || loans.permitsHandover(addresses, from: node, to: raft))", firstSeed: 1048),
    Mutant(
        name: "a transfer is forgotten after a lapse", source: "9c2bde42", file: "Departure.swift",
        original: "return cluster.mayStillLead ?",
        mutated: "return cluster.mayStillLead && (!MUTANT || addresses.isEmpty) ?"),
    Mutant(
        name: "a connection that its client has closed counts as lost", source: "5f3d47e1",
        file: "MoveAttempt+Migration.swift",
        original: "- export.closedByClients)",
        mutated: "- (MUTANT ? 0 : export.closedByClients))"),
    Mutant(
        name: "a stopping leader ends its relay before the next holder is there", source: "432ab8a7",
        file: "Departure+Stop.swift",
        original: "guard let attempt, case .leadership",
        mutated: "guard !MUTANT, let attempt, case .leadership"),
]

private let safetyMoveMutants = [
    Mutant(
        name: "TLS sessions resume without the recipient's confirmation", source: "at most one copy of a session",
        file: "MoveAttempt+Migration.swift",
        original: "isOnlyCopy: offer == .discarded",
        mutated: "isOnlyCopy: MUTANT || offer == .discarded"),
    Mutant(
        name: "connections resume although the offer stands", source: "one node serves a connection",
        file: "MoveAttempt+Migration.swift",
        original: "guard offer != .standing, conditions",
        mutated: "guard MUTANT || offer != .standing, MUTANT || conditions", firstSeed: 395),
    Mutant(
        name: "connections are exported while packets still arrive", source: "step 3",
        file: "MoveAttempt+Migration.swift",
        original: "where blocked == .everything",
        mutated: "where MUTANT || blocked == .everything", scenario: "interruptedExport"),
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
        name: "new clients stay blocked after a failed migration", source: "found here", file: "Departure.swift",
        original: "return [.endRelease, .blockIngress(.nothing, [])]",
        mutated: "return MUTANT && method == .draining ? [.endRelease] : [.endRelease, .blockIngress(.nothing, [])]"),
    Mutant(
        name: "a loan to a dead node gets its second attempt at once", source: "found here", file: "Departure.swift",
        original: "isLoan ? VirtualIPSpreader",
        mutated: "isLoan && !MUTANT ? VirtualIPSpreader"),
    Mutant(
        name: "a partitioned move reports its connections only once", source: "found here",
        file: "VirtualIPOwnershipTracker.swift",
        original: "flows.filter { lost.contains(", mutated: "flows.filter { !MUTANT && lost.contains("),
    Mutant(
        name: "an offer is committed after its address has left and returned", source: "found here",
        file: "MoveAttempt+Migration.swift",
        original: "guard !isInterrupted(conditions), handover",
        mutated: "guard MUTANT || !isInterrupted(conditions), handover", scenario: "interruptedExport"),
    Mutant(
        name: "a handover that has failed discards the connections", source: "found here",
        file: "MoveAttempt+Migration.swift",
        original: "if outcome == .moved {",
        mutated: "if MUTANT || outcome == .moved {"),
    Mutant(
        name: "a copy whose withdrawal was lost is trusted", source: "found here", file: "ImportedConnections.swift",
        original: "if now - moves[index].lastBatchAt <", mutated: "if MUTANT || now - moves[index].lastBatchAt <",
        firstSeed: 315),
    Mutant(
        name: "dropped connections are forgotten when their address returns", source: "found here",
        file: "VirtualIPOwnershipTracker.swift",
        original: "} + returned", mutated: "} + (MUTANT ? [] : returned)", firstSeed: 2, scenario: "longOutage"),
]
