import Posix
import Raft
import Synchronization
import Testing

/// Tests that every proposal completes exactly once, whatever happens to it.
struct PendingProposalsTests {
    private typealias ProposalResult = Result<Int, ProposalError>

    private final class ResultRecorder: Sendable {
        let all = Mutex<[ProposalResult]>([])
        var values: [ProposalResult] { all.withLock { $0 } }
        func take(_ answer: ProposalResult) { all.withLock { $0.append(answer) } }
    }

    private let answers = ResultRecorder()
    private let start = Instant(nanoseconds: 1000)

    private func make() -> PendingProposals<Int> { PendingProposals(node: NodeID(1), boot: 5) }

    private func add(_ pending: inout PendingProposals<Int>, _ after: UInt64 = 100) -> ProposalID {
        let answers = answers
        return pending.add([1], deadline: start + Nanoseconds(after)) { answers.take($0) }!
    }

    @Test func anAppliedProposalIsAnsweredOnce() {
        var pending = make()
        let id = add(&pending)
        pending.applied(id, 7)
        pending.applied(id, 8)
        pending.failAll(.stopping)
        #expect(answers.values == [.success(7)])
    }

    @Test func aDurableChangeIsConfirmedOnceItsCommitIndexIsOnDisk() {
        var pending = make()
        for index in 1...3 {
            pending.applied(add(&pending, UInt64(index) * 100), index, awaitingRecordOf: LogIndex(UInt64(index)))
        }
        pending.restored()
        #expect(answers.values.isEmpty)
        pending.recorded(through: LogIndex(1))
        #expect(answers.values == [.success(1)])
        // The other two proposals are committed too, so a stalled disk or a shutdown must not report them as failed.
        #expect(pending.takeDue(at: start + Nanoseconds(200)).isEmpty)
        #expect(answers.values == [.success(1), .success(2)])
        pending.failAll(.stopping)
        #expect(answers.values == [.success(1), .success(2), .success(3)])
    }

    @Test func silenceEndsAtTheDeadline() {
        var pending = make()
        let id = add(&pending)
        #expect(pending.nextDeadline == start + Nanoseconds(100))
        #expect(pending.takeDue(at: start + Nanoseconds(99)).isEmpty)
        #expect(answers.values.isEmpty)
        #expect(pending.takeDue(at: start + Nanoseconds(100)).isEmpty)
        pending.applied(id, 7)
        #expect(answers.values == [.failure(.timedOut)])
        #expect(pending.nextDeadline == .distantFuture)
    }

    @Test func aRefusalWithoutALeaderIsTriedAgain() {
        var pending = make()
        let id = add(&pending)
        pending.failed(id, .notLeader(leader: nil), again: start + Nanoseconds(10), limit: 9)
        #expect(pending.takeDue(at: start + Nanoseconds(9)).isEmpty)
        #expect(pending.takeDue(at: start + Nanoseconds(10)).map(\.id) == [id])
        pending.failed(id, .handingOver, again: start + Nanoseconds(200), limit: 9)
        #expect(pending.takeDue(at: start + Nanoseconds(100)).isEmpty)
        #expect(answers.values == [.failure(.noLeader)])
    }

    @Test func otherRefusalsAreFinal() {
        var pending = make()
        for reason in [ProposalFailure.overloaded, .tooLarge, .superseded] {
            pending.failed(add(&pending), reason, again: start, limit: 9)
        }
        let tooLarge = ProposalError.beyondLimit(.tooLong(what: "change", limit: 9, offset: 0))
        #expect(answers.values == [.failure(.overloaded), .failure(tooLarge), .failure(.unknownOutcome)])
    }

    @Test func aSnapshotLeavesTheOutcomeOpenOnlyOfWhatWasProposed() {
        var pending = make()
        _ = add(&pending)
        let refused = add(&pending)
        pending.failed(refused, .notLeader(leader: nil), again: start + Nanoseconds(10), limit: 9)
        pending.restored()
        #expect(answers.values == [.failure(.unknownOutcome)])
        #expect(pending.takeDue(at: start + Nanoseconds(10)).map(\.id) == [refused])
    }
}
