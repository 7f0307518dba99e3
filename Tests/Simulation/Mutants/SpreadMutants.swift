/// Bugs that could let two nodes hold the same address when addresses are spread.
let spreadMutants = lendingMutants + inheritanceMutants + longGrantMutants

private let lendingMutants = [
    Mutant(
        name: "a grant is counted from its arrival", source: "Gray and Cheriton 1989, leases", file: "Lending.swift",
        original: "validUntil: grant.echo.sentAt + (grant.isLongGrant",
        mutated: "validUntil: (MUTANT ? now : grant.echo.sentAt) + (grant.isLongGrant"),
    Mutant(
        name: "what is called back counts as free at once", source: "Gray and Cheriton 1989, leases",
        file: "Lending.swift",
        original: "var claims: [LendableResourceID] { assigned + inUse",
        mutated: "var claims: [LendableResourceID] { assigned + (MUTANT ? [] : inUse)", firstSeed: 22),
    Mutant(
        name: "what is called back counts as free before the borrower has confirmed it", source: "found here",
        file: "Lending.swift",
        original: "use.revokedInRound.map { $0 <= report.settledGrant } ?? false",
        mutated: "use.revokedInRound.map { MUTANT || $0 <= report.settledGrant } ?? false", firstSeed: 309),
    Mutant(
        name: "no margin for the drift of clocks", source: "Gray and Cheriton 1989, section 5", file: "Lending.swift",
        original: ".issueGrant(round: round, lasting: timing.leaseWaitTime,",
        mutated: ".issueGrant(round: round, lasting: MUTANT ? timing.leaseDuration : timing.leaseWaitTime,",
        scenario: "clockDrift"),
    Mutant(
        name: "the end of one process frees what the next one has", source: "found here", file: "Lending.swift",
        original: "end { $0.boot == boot }", mutated: "end { MUTANT || $0.boot == boot }"),
    Mutant(
        name: "who can hold nothing any more is silent", source: "found here", file: "Lending.swift",
        original: "guard borrowerRequest != nil || borrowed != nil else",
        mutated: "guard MUTANT ? borrowerRequest?.acceptsLoans == true : borrowerRequest != nil || borrowed != nil else"
    ),
    Mutant(
        name: "grants what is still on its own machine", source: "found here", file: "VirtualIPSpreader.swift",
        original: "guard !conditions.occupied.contains(address) else { continue }",
        mutated: "guard MUTANT || !conditions.occupied.contains(address) else { continue }", firstSeed: 334),
]

private let inheritanceMutants = [
    Mutant(
        name: "a new leader does not wait for the grants of earlier ones", source: "Gray and Cheriton 1989, section 2",
        file: "VirtualIPSpreader.swift",
        original: "|| conditions.now >= inheritedUntil(loan, conditions.raft)",
        mutated: "|| MUTANT || conditions.now >= inheritedUntil(loan, conditions.raft)", firstSeed: 797),
    Mutant(
        name: "a new leader acts before it knows what is lent", source: "Raft paper, section 8",
        file: "VirtualIPSpreader.swift",
        original: "guard lease.isHeld(at: conditions.now), raft.lending.hasAppliedEarlierTerms else",
        mutated: "guard lease.isHeld(at: conditions.now), MUTANT || raft.lending.hasAppliedEarlierTerms else",
        firstSeed: 2005),
]

private let longGrantMutants = [
    Mutant(
        name: "a long grant is waited for like a short one", source: "found here", file: "VirtualIPSpreader.swift",
        original: "loan.allowsLongGrants ? raft.lending.inheritedLongGrantsEnd",
        mutated: "loan.allowsLongGrants && !MUTANT ? raft.lending.inheritedLongGrantsEnd", firstSeed: 155),
    Mutant(
        name: "the next process of a leader forgets what the former one granted", source: "found here",
        file: "RaftResumeState.swift",
        original: "leadership.lastInheritedGrantAt = now",
        mutated: "if !MUTANT { leadership.lastInheritedGrantAt = now }",
        firstSeed: 339),
]
