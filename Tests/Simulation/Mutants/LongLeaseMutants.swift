/// Bugs in the renewal of the long lease. The rules are those of docs/internals/lease.md.
let longLeaseMutants = safetyMutants + availabilityMutants

private let safetyMutants = [
    Mutant(
        name: "the leader counts itself without a promise", source: "the long lease", file: "LongLease.swift",
        original: "        makePromise(for: duration)\n        countOwnPromise()",
        mutated: "if MUTANT { countPromise(of: id, until: end) } else { makePromise(for: duration) }\ncountOwnPromise()"
    ),
    Mutant(
        name: "a bare majority needs no promises", source: "the long lease", file: "LongLease.swift",
        original: "guard membership.allVoters != [id] else",
        mutated: "guard !MUTANT, membership.allVoters != [id] else"),
    Mutant(
        name: "past acknowledgements count for the long lease", source: "the long lease", file: "MixedTiming.swift",
        original: "        min(timing.leaseDuration, peerTimings[peer]",
        mutated:
            "MUTANT && hasRequestedLongLease ? timing.longLeaseDuration : min(timing.leaseDuration, peerTimings[peer]"),
    Mutant(
        name: "new voters need not honor the long lease", source: "the long lease", file: "MembershipChange.swift",
        original: "if isLongLeaseHonored",
        mutated: "if MUTANT || isLongLeaseHonored"),
    Mutant(
        name: "a refused connection ends a promise", source: "the long lease", file: "Election.swift",
        original: "!contact.isGone else { return }",
        mutated: "!contact.isGone else { return }\nif MUTANT { promise = nil }"),
    Mutant(
        name: "a restart ends a promise", source: "the long lease", file: "Raft.swift",
        original: "if hardState.promisedTerm > .zero {",
        mutated: "if !MUTANT, hardState.promisedTerm > .zero {"),
    Mutant(
        name: "a deposed leader releases before its gate is closed", source: "the long lease",
        file: "LeaderLease.swift",
        original: "output.surrenderedLease = formerTerm",
        mutated: "if MUTANT { releasedThrough = formerTerm } else { output.surrenderedLease = formerTerm }"),
    Mutant(
        name: "a deposed leader does not report its short lease", source: "the long lease", file: "LeaderLease.swift",
        original: "guard now >= deposed.claimableFrom", mutated: "guard !MUTANT, now >= deposed.claimableFrom"),
    Mutant(
        name: "the grant of a step counts for the full length", source: "steps of the lease", file: "LongLease.swift",
        original: "        leadership?.longLease = longLease\n",
        mutated:
            "if MUTANT, granted == end { longLease.confirmedEnd = longLease.requestedAt + timing.longLeaseDuration }\n"
            + "leadership?.longLease = longLease\n"),
    Mutant(
        name: "a step replaces a longer promise", source: "steps of the lease", file: "LongLease.swift",
        original: "forLease: duration)).covering(promise)",
        mutated: "forLease: duration)).covering(MUTANT ? nil : promise)"),
    Mutant(
        name: "an upgrade hands over a request that nobody has granted", source: "steps of the lease",
        file: "RaftResumeState.swift", original: "longLeaseSentAt: end - timing.longLeaseDuration",
        mutated: "longLeaseSentAt: MUTANT ? leadership.longLease.requestedAt : end - timing.longLeaseDuration"),
    Mutant(
        name: "a voter of 0.4.0 is asked for a step", source: "steps of the lease", file: "Introduction.swift",
        original: "= message.acceptsLeaseSteps", mutated: "= MUTANT || message.acceptsLeaseSteps", scenario: "slowdown"),
    Mutant(
        name: "a lone holder ignores its promise", source: "the long lease", file: "LoneHolder.swift",
        original: "let isBoundByPromise =",
        mutated: "let isBoundByPromise = !MUTANT &&"),
    Mutant(
        name: "a leader is reinstated in a newer term", source: "the long lease", file: "Election.swift",
        original: "deposedLeadership = nil",
        mutated: "if !MUTANT { deposedLeadership = nil }", scenario: "raft"),
    Mutant(
        name: "a leader is reinstated after it has surrendered", source: "the long lease", file: "Handover.swift",
        original: "        becomeFollower(in: term, of: nil)",
        mutated:
            "if MUTANT { leadership?.handover = nil; leadership?.leaseSurrendered = false; return stepDownWithoutQuorum() }\nbecomeFollower(in: term, of: nil)",
        scenario: "raft"),
    Mutant(
        name: "grants lengthen before the log allows it", source: "the long lease", file: "Lending.swift",
        original: "isLongGrant: longGrantees.contains(peer.id))",
        mutated: "isLongGrant: MUTANT || longGrantees.contains(peer.id))", scenario: "spread"),
]

private let availabilityMutants = [
    Mutant(
        name: "a renewal discards the confirmed end", source: "the long lease", file: "LongLease.swift",
        original: "self.leadership?.longLease.requestedAt = now",
        mutated:
            "if MUTANT { self.leadership?.longLease = LongLease() }\nself.leadership?.longLease.requestedAt = now",
        scenario: "slowdown"),
    Mutant(
        name: "every slowdown gets the full length", source: "steps of the lease", file: "AdaptiveLease.swift",
        original: "return hasVoterWithoutSteps ?", mutated: "return MUTANT || hasVoterWithoutSteps ?",
        scenario: "slowdown"),
    Mutant(
        name: "every slowdown gets the shortest step", source: "steps of the lease", file: "SlowdownDetector.swift",
        original: "let needed: Int = ", mutated: "let needed: Int = MUTANT ? 0 : ", scenario: "slowdown"),
    Mutant(
        name: "a leader renews without acknowledgements", source: "the long lease", file: "AdaptiveLease.swift",
        original: "guard now - leadership.majorityHeardAt",
        mutated: "guard MUTANT || now - leadership.majorityHeardAt"),
    Mutant(
        name: "a late notice frees no long lease", source: "the long lease", file: "LeaderLease.swift",
        original: "guard end < claimableFrom",
        mutated: "guard !MUTANT, end < claimableFrom"),
    Mutant(
        name: "crossing pre-votes both win", source: "the long lease", file: "Succession.swift",
        original: "guard adaptsLease, campaign?.kind",
        mutated: "guard !MUTANT, adaptsLease, campaign?.kind", scenario: "slowdown"),
]
