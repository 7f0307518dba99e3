/// Bugs that break the promise of `withoutQuorum: "hold"`. The rules are those of docs/internals/without-quorum.md.
let loneMutants = [
    Mutant(
        name: "the default holds alone too", source: "the default's guarantee", file: "LoneHolder.swift",
        original: "private var isActive: Bool { isEnabled ||",
        mutated: "private var isActive: Bool { MUTANT || isEnabled ||"),
    Mutant(
        name: "a router that has answered once counts for ever", source: "rule 4", file: "LoneAddressState.swift",
        original: "{ now < routerDeadline }", mutated: "{ now < routerDeadline || (MUTANT && isHeld) }"),
    Mutant(
        name: "an answer does not end an attempt", source: "rule 5", file: "LoneAddressState.swift",
        original: "if phase != .idle { restart", mutated: "if MUTANT ? isHeld : phase != .idle { restart"),
    Mutant(
        name: "probes on a dead link count", source: "rule 5", file: "LoneAddressState.swift",
        original: "followsGap, now", mutated: "followsGap, !MUTANT, now", scenario: "unpluggedStandby"),
    Mutant(
        name: "a lone holder does not yield", source: "rule 6", file: "LoneAddressState.swift",
        original: "otherHolder = (mac, now)", mutated: "if MUTANT && isHeld { return }; otherHolder = (mac, now)"),
    Mutant(
        name: "nobody repeats an announcement", source: "rule 8", file: "LoneHolder.swift",
        original: "if mayHaveRival(conditions) {", mutated: "if !MUTANT, mayHaveRival(conditions) {"),
    Mutant(
        name: "a lone holder answers a leader", source: "rule 9", file: "FollowerState.swift",
        original: "return loneHold == nil", mutated: "return MUTANT || loneHold == nil"),
    Mutant(
        name: "a lone holder votes before it releases", source: "rule 9", file: "Election.swift",
        original: "guard loneHold == nil else", mutated: "guard MUTANT || loneHold == nil else"),
    Mutant(
        name: "a leader of two lets its lease end", source: "rule 10", file: "LoneHolder.swift",
        original: "} else if mayContinue,", mutated: "} else if !MUTANT, mayContinue,"),
]
