/// Bugs in the renewal of the long lease. The rules are those of docs/internals/lease.md.
let longLeaseMutants = safetyMutants + availabilityMutants

private let safetyMutants = [
    Mutant(
        name: "the leader counts itself without a promise", source: "the long lease", file: "LongLease.swift",
        original: "        makePromise()\n        countOwnPromise()",
        mutated: "if MUTANT { countPromise(of: id, for: self.now) } else { makePromise() }\ncountOwnPromise()"),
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
        name: "a deposed leader releases before its gate is closed", source: "the long lease", file: "Election.swift",
        original: "{ output.surrenderedLease = self.term }",
        mutated: "{ if MUTANT { releasedThrough = self.term } else { output.surrenderedLease = self.term } }"),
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
        original: "self.leadership?.longLease.requestedAt = self.now",
        mutated:
            "if MUTANT { self.leadership?.longLease = LongLease() }\nself.leadership?.longLease.requestedAt = self.now",
        scenario: "slowdown"),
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
