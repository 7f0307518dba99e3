/// Bugs in `DataStanding`, which show once disks are reverted.
let revertMutants = [
    Mutant(
        name: "an older snapshot campaigns at once", source: "f6863fb", file: "CampaignDeferral.swift",
        original: "guard preVote.hasNewlyStartedVoter else", mutated: "guard !MUTANT, preVote.hasNewlyStartedVoter else"
    ),
    Mutant(
        name: "a deferral ends before a stored promise", source: "the newest snapshot wins",
        file: "CampaignDeferral.swift", original: "now + timing.longLeaseWaitTime +",
        mutated: "MUTANT ? now + timing.minElectionTimeout : now + timing.longLeaseWaitTime +"),
    Mutant(
        name: "a voter that cannot lead is awaited for ever", source: "availability", file: "CampaignDeferral.swift",
        original: "standing.deferral.awaited.insert(voter)",
        mutated: "if !MUTANT { standing.deferral.awaited.insert(voter) }"),
    Mutant(
        name: "the only intact voter refuses the others for good", source: "availability",
        file: "RollbackRecovery.swift",
        original: "mayCampaign && role != .leader", mutated: "!MUTANT && mayCampaign && role != .leader"),
    Mutant(
        name: "a follower is judged by commits that it never had", source: "no false verdict",
        file: "RollbackRecovery.swift", original: "min(peer.matched, commit)",
        mutated: "MUTANT ? commit : min(peer.matched, commit)", scenario: "raft"),
    Mutant(
        name: "a refused node campaigns", source: "no lost commit", file: "Election.swift",
        original: "countsAsVoter && !standing.isRolledBack",
        mutated: "countsAsVoter && (MUTANT || !standing.isRolledBack)"),
]
