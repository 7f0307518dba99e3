/// Mended bugs in the use of backends and the closing of their sessions.
let backendMutants: [Mutant] = [
    Mutant(
        name: "a refused majority outvotes a passing check", source: "2619a704", file: "BackendStanding.swift",
        original: "agreed.cause?.mayConcernOneNode == true",
        mutated: "(MUTANT ? agreed.cause == .silent : agreed.cause?.mayConcernOneNode == true)"),
    Mutant(
        name: "a node leaves a primary that only it reaches", source: "a23c2440", file: "BackendStandings.swift",
        original: "all[key] = standing",
        mutated: "if MUTANT, upstream.algorithm == .failover, standing.shared?.status == .down { standing.use = .down }"
            + "; all[key] = standing"),
    Mutant(
        name: "locked-out followers replace the leader's primary", source: "a53e704b", file: "FailoverSelector.swift",
        original: "|| servesLeader(current)", mutated: "|| !MUTANT && servesLeader(current)"),
    Mutant(
        name: "a full server loses its sessions", source: "72b8d9ca", file: "BackendStandings.swift",
        original: "let mayServe: Bool =", mutated: "let mayServe: Bool = !(MUTANT && cause == .full) &&"),
    Mutant(
        name: "a silent primary loses its sessions", source: "72b8d9ca", file: "BackendStandings.swift",
        original: "mayServe || cause.isUnresponsive", mutated: "mayServe || !MUTANT && cause.isUnresponsive"),
    Mutant(
        name: "a graceful stop closes sessions", source: "857f60f5", file: "BackendStandings.swift",
        original: "case .refused, .full, .stopping: true",
        mutated: "case .refused, .full, .stopping: !MUTANT || cause != .refused"),
    Mutant(
        name: "the first backend to return closes the others' sessions", source: "c09415a9",
        file: "TunnelClosingSchedule.swift", original: "previouslySpared.contains(key)",
        mutated: "!MUTANT && previouslySpared.contains(key)"),
    Mutant(
        name: "the first backend to return replaces the primary", source: "80507c1f", file: "SharedOutage.swift",
        original: "deferredUntil[standby] != nil", mutated: "!MUTANT && deferredUntil[standby] != nil"),
    Mutant(
        name: "a pass from before the outage selects a standby", source: "525d8d38", file: "SharedOutage.swift",
        original: "unconfirmed.contains(standby)", mutated: "!MUTANT && unconfirmed.contains(standby)", firstSeed: 278),
    Mutant(
        name: "a leader waits for ever for a standby that it has lost", source: "3f8c1ea6", file: "SharedOutage.swift",
        original: "lost = affected.filter {", mutated: "lost = affected.filter { MUTANT ||"),
]
