/// Bugs in stops. Each undoes a fix from the git history, and names its commit.
let stopMutants = [
    Mutant(
        name: "a stop waits for a leader that has been replaced", source: "7bbbbc85", file: "MoveAttempt.swift",
        original: "losses != conditions.losses ||",
        mutated: "losses != conditions.losses || !MUTANT &&"),
    Mutant(
        name: "a stop exits with an address that has returned", source: "da7f15de", file: "Departure+Stop.swift",
        original: "if !conditions.cluster.heldAddresses.isEmpty,",
        mutated: "if !MUTANT, !conditions.cluster.heldAddresses.isEmpty,", firstSeed: 597),
    Mutant(
        name: "a stop migrates after a brief lapse", source: "95032163", file: "Departure.swift",
        original: "return pause(before: .forwarding, for: Self.restartDelay",
        mutated: "return pause(before: MUTANT ? .migrating : .forwarding, for: Self.restartDelay"),
    Mutant(
        name: "a lapse ends the wait for requests", source: "72c3b26c", file: "Departure.swift",
        original: "guard conditions.now < deadline else",
        mutated: "guard !(MUTANT && requestWait != nil), conditions.now < deadline else"),
    Mutant(
        name: "a lost offer is not repeated", source: "6ff69560", file: "Departure.swift",
        original: "let isFirstOffer: Bool = !hasOffered",
        mutated: "let isFirstOffer: Bool = !MUTANT && !hasOffered"),
    Mutant(
        name: "each attempt has its own wait for requests", source: "37026fde", file: "Departure.swift",
        original: "{ requestWait = wait }",
        mutated: "{ requestWait = MUTANT ? nil : wait }"),
    Mutant(
        name: "a stop does not wait for a voter whose drain has delayed it", source: "cd54136d",
        file: "Departure+Stop.swift",
        original: "stop.mayAwaitVoters ?",
        mutated: "!MUTANT && stop.mayAwaitVoters ?", firstSeed: 239),
    Mutant(
        name: "a long drain ends although the quorum needs the node", source: "cd54136d", file: "FinalDrain.swift",
        original: "= drainTime < Self.outageTolerance",
        mutated: "= MUTANT || drainTime < Self.outageTolerance"),
]
