let storageOutageMutants = [
    Mutant(
        name: "a buffered entry counts toward a commit", source: "only durable entries commit",
        file: "Replication.swift",
        original: "case .buffered(let index):",
        mutated: "case .buffered(let index): if MUTANT { recordMatch(index, of: position, byAppend: true) }"),
    Mutant(
        name: "grants a pre-vote without storage", source: "react only if it helps", file: "Election.swift",
        original: "sender) && storage == .sound", mutated: "sender) && (MUTANT || storage == .sound)"),
    Mutant(
        name: "waits for the disk to enforce a change", source: "revocations take 2 s",
        file: "ServedStateSelector.swift",
        original: "if now >= deadline", mutated: "if !MUTANT && now >= deadline", firstSeed: 90),
    Mutant(
        name: "accepts credentials despite missed commits", source: "revocations take 2 s", file: "FollowerState.swift",
        original: "max(announcedCommit, heartbeat.commit)",
        mutated: "MUTANT ? .zero : max(announcedCommit, heartbeat.commit)", firstSeed: 3899),
    Mutant(
        name: "a recovery omits the leader's snapshot", source: "no lost commit", file: "StoredRaftState.swift",
        original: "if let snapshot = state.snapshot,", mutated: "if !MUTANT, let snapshot = state.snapshot,"),
    Mutant(
        name: "a recovery keeps conflicting entries", source: "log matching", file: "StoredRaftState.swift",
        original: "entries[offset].position == position", mutated: "(MUTANT || entries[offset].position == position)"),
]
