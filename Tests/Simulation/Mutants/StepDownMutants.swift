/// Bugs in the rule by which a leader leaves, which docs/internals/storage-failures.md describes.
let stepDownMutants = [
    Mutant(
        name: "a leader leaves without a probe", source: "react only if it helps", file: "StepDown.swift",
        original: "return membership.hasMajority(where: hasStored) &&",
        mutated: "return MUTANT || membership.hasMajority(where: hasStored) &&"),
    Mutant(
        name: "a leader counts itself without a disk", source: "react only if it helps", file: "StepDown.swift",
        original: "storage != .failed && writes.durable >= probe",
        mutated: "MUTANT || storage != .failed && writes.durable >= probe"),
    Mutant(
        name: "a probe counts however late it is stored", source: "react only if it helps", file: "StepDown.swift",
        original: ".probing where now >= attempt.deadline", mutated: ".probing where !MUTANT && now >= attempt.deadline"
    ),
    Mutant(
        name: "a probe must be stored within an election timeout", source: "f6863fb", file: "StepDown.swift",
        original: "deadline = now + StepDownState.probeTimeout",
        mutated: "deadline = now + (MUTANT ? .milliseconds(50) : StepDownState.probeTimeout)"),
    Mutant(
        name: "a slow disk is a reason although all are slow", source: "react only if it helps", file: "StepDown.swift",
        original: "guard attempt.reason == .slowDisk else", mutated: "guard !MUTANT, attempt.reason == .slowDisk else"),
    Mutant(
        name: "the better node need not store the probe", source: "react only if it helps", file: "StepDown.swift",
        original: "successor.map(hasStored) != false", mutated: "(MUTANT || successor.map(hasStored) != false)"),
]
