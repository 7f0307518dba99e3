/// Bugs in the rules that let connections stay with their node.
let forwardingMutants = [
    Mutant(
        name: "a returning owner keeps the connections that were rebuilt", source: "a rebuild is final",
        file: "OwnedConnections.swift", original: "actions.append(.drop(.flows(address, Set(new))))",
        mutated: "if !MUTANT { actions.append(.drop(.flows(address, Set(new)))) }"),
    Mutant(
        name: "a returning owner is accepted without a check", source: "a rebuild is final",
        file: "ForwardedConnections.swift", original: "refuse(conflicts, of: node, &actions)",
        mutated: "if !MUTANT { refuse(conflicts, of: node, &actions) }"),
    Mutant(
        name: "an owner that is cut off keeps its grant", source: "an owner needs a grant",
        file: "OwnedConnections.swift", original: "let end = reply.sentAt + grantDuration.current(conditions)",
        mutated: "let end = reply.sentAt + grantDuration.current(conditions) * (MUTANT ? 20 : 1)", firstSeed: 46),
    Mutant(
        name: "a suspended node serves before the holder has checked its list", source: "a rebuild is final",
        file: "OwnedConnections.swift", original: "refused.subtract(unforwardable)",
        mutated: "refused.subtract(unforwardable); "
            + "if MUTANT { extendGrant(to: conditions.now + grantDuration.short, &actions) }"),
    Mutant(
        name: "a holder rebuilds the connections of an owner that it has not heard", source: "one node per connection",
        file: "ConnectionRebuildRecordTable.swift", original: "$0.node != node && receivedAt",
        mutated: "!MUTANT && $0.node != node && receivedAt", scenario: "silentOwner"),
    Mutant(
        name: "an owner that was given up continues under the next holder", source: "a rebuild is final",
        file: "SuccessorEvidence.swift", original: ">= maxSilence - maxSilence / 16",
        mutated: ">= (MUTANT ? maxSilence * 2 : maxSilence - maxSilence / 16)", firstSeed: 52),
    Mutant(
        name: "an owner resumes a batch that it has committed", source: "at most one copy of a session",
        file: "BatchMigration.swift", original: "actions += [.erase(batch),",
        mutated: "actions += [MUTANT ? .resume(batch, replaysPackets: true) : .erase(batch),"),
    Mutant(
        name: "the holder adopts a batch without its commit", source: "at most one copy of a session",
        file: "BatchMigration.swift", original: "actions += [.discard(batch), .reset(",
        mutated: "actions += [MUTANT ? .adopt(batch, onlyTLS: false) : .discard(batch), .reset(", firstSeed: 203),
    Mutant(
        name: "the packets of a frozen batch are lost", source: "no request waits for a retransmission",
        file: "ConnectionForwarding.swift", original: "relayingTo: macs[batch.address]?[node]",
        mutated: "relayingTo: MUTANT ? nil : macs[batch.address]?[node]"),
    Mutant(
        name: "the packets of a refused batch are lost", source: "no request waits for a retransmission",
        file: "BatchMigration.swift", original: "replaysPackets: mayReceive(",
        mutated: "replaysPackets: !MUTANT && mayReceive(", firstSeed: 49),
    Mutant(
        name: "a batch that arrives during a move is listed late", source: "no request waits for a retransmission",
        file: "ConnectionForwarding.swift", original: "owned[index].add(commit.flows)",
        mutated: "if !MUTANT { owned[index].add(commit.flows) }", firstSeed: 170),
    Mutant(
        name: "a pause discards the batch that awaits its commit", source: "pauseTolerance",
        file: "ConnectionForwarding.swift", original: "owned.filter { $0.state != .none }",
        mutated: "owned.filter { MUTANT ? $0.state == .holding : $0.state != .none }"),
    Mutant(
        name: "a new holder resets the clients of a paused one", source: "pauseTolerance",
        file: "ForwardedConnections.swift", original: "|| peers.values.contains(where: \\.isAwaited)\n",
        mutated: "|| !MUTANT && peers.values.contains(where: \\.isAwaited)\n"),
    Mutant(
        name: "the clients of a dead owner are not reset", source: "no client hangs",
        file: "ForwardedConnections.swift", original: "if isForwarding(to: node) { actions.append(.rebuild(",
        mutated: "if !MUTANT, isForwarding(to: node) { actions.append(.rebuild(", firstSeed: 32),
]
