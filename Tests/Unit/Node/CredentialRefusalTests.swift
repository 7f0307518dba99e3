import Node
import Posix
import Raft
import Testing

@Suite struct CredentialRefusalTests {
    private var refusal = CredentialRefusal()
    private var now = Instant.zero

    /// Each step takes a second.
    private mutating func step(applied: UInt64, inForce: UInt64, commit: UInt64) {
        now = now + .seconds(1)
        refusal.update(
            applied: LogIndex(applied), inForce: LogIndex(inForce), commitAwaitingStorage: LogIndex(commit), at: now)
    }

    private mutating func missCommits() {
        step(applied: 1, inForce: 1, commit: 5)
        #expect(!refusal.isActive)
        step(applied: 1, inForce: 1, commit: 5)
        #expect(refusal.isActive)
    }

    @Test mutating func lastsUntilTheCommitsAreInForceThoughTheDiskRecovers() {
        missCommits()
        for (applied, inForce): (UInt64, UInt64) in [(1, 1), (3, 3), (5, 3), (5, 5)] {
            step(applied: applied, inForce: inForce, commit: 0)
            #expect(refusal.isActive == (inForce < 5))
        }
    }

    @Test mutating func coversCommitsThatAreAnnouncedWhileTheNodeCatchesUp() {
        missCommits()
        step(applied: 2, inForce: 2, commit: 0)
        step(applied: 3, inForce: 3, commit: 9)
        step(applied: 5, inForce: 5, commit: 0)
        #expect(refusal.isActive)
    }

    @Test mutating func endsDespiteAStreamOfChanges() {
        missCommits()
        step(applied: 6, inForce: 1, commit: 6)
        step(applied: 7, inForce: 6, commit: 7)
        #expect(!refusal.isActive)
    }
}
