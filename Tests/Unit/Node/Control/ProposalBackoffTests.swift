import Node
import Posix
import Raft
import State
import Testing

@Suite struct ProposalBackoffTests {
    typealias Backoff = ProposalBackoff<String>
    static let withoutEffect: [StateCommandOutcome] = [.unchanged, .refused(.staleTerm(Term(1), current: Term(2)))]

    @Test(arguments: withoutEffect)
    func proposalWithoutEffectIsRepeatedOncePerSecond(outcome: StateCommandOutcome) {
        var (backoff, proposals, warnings) = (Backoff(), 0, 0)
        for millisecond in 0..<UInt64(60_000) {
            let now = Instant.zero + Nanoseconds.milliseconds(millisecond)
            if backoff.isDelaying("holder", at: now) { continue }
            proposals += 1
            if backoff.record(outcome, for: "holder", at: now) { warnings += 1 }
        }
        #expect(proposals == Backoff.toleratedRepeats + 59)
        #expect(warnings == 1)
    }

    @Test func otherKeysAndEffectiveProposalsAreNotDelayed() {
        var backoff = Backoff()
        for _ in 0..<Backoff.toleratedRepeats { _ = backoff.record(.unchanged, for: "holder", at: .zero) }
        #expect(backoff.isDelaying("holder", at: .zero))
        #expect(!backoff.isDelaying("selection", at: .zero))
        _ = backoff.record(.applied, for: "holder", at: .zero)
        #expect(!backoff.isDelaying("holder", at: .zero))
    }

    @Test func rareRepeatsAreForgotten() {
        var backoff = Backoff()
        for minute in 0..<UInt64(100) {
            let now = Instant.zero + Nanoseconds.seconds(60 * minute)
            _ = backoff.record(.unchanged, for: "holder", at: now)
            #expect(!backoff.isDelaying("holder", at: now))
        }
    }
}
