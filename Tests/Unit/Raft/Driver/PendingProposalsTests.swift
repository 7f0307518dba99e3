import Posix
import Raft
import Synchronization
import Testing

/// Tests that every proposal completes exactly once, whatever happens to it.
struct PendingProposalsTests {
    private typealias ProposalResult = Result<Int, ProposalError>

    private final class ResultRecorder: Sendable {
        let all = Lock<[ProposalResult]>([])
        var values: [ProposalResult] { all.withLock { $0 } }
        func record(_ result: ProposalResult) { all.withLock { $0.append(result) } }
    }

    private let results = ResultRecorder()
    private let start = Instant(nanoseconds: 1000)

    private func makePending() -> PendingProposals<Int> { PendingProposals(node: NodeID(1), boot: 5) }

    private func add(_ pending: inout PendingProposals<Int>, _ timeout: UInt64 = 100) -> ProposalID {
        let results = results
        return pending.add([1], deadline: start + Nanoseconds(timeout)) { results.record($0) }!
    }

    @Test func appliedProposalCompletesOnce() {
        var pending = makePending()
        let id = add(&pending)
        pending.handleApplied(id, 7)
        pending.handleApplied(id, 8)
        pending.failAll(.stopping)
        #expect(results.values == [.success(7)])
    }

    @Test func aDurableChangeIsConfirmedOnceItsCommitIndexIsOnDisk() {
        var pending = makePending()
        for index in 1...3 {
            pending.handleApplied(add(&pending, UInt64(index) * 100), index, awaitingRecordOf: LogIndex(UInt64(index)))
        }
        #expect(results.values.isEmpty)
        pending.handleDurableCommit(through: LogIndex(1))
        #expect(results.values == [.success(1)])
        // The other two proposals are committed too, so a stalled disk or a shutdown must not report them as failed.
        #expect(pending.takeDue(at: start + Nanoseconds(200)).isEmpty)
        #expect(results.values == [.success(1), .success(2)])
        pending.failAll(.stopping)
        #expect(results.values == [.success(1), .success(2), .success(3)])
    }

    @Test func proposalTimesOutAtItsDeadline() {
        var pending = makePending()
        let id = add(&pending)
        #expect(pending.nextDeadline == start + Nanoseconds(100))
        #expect(pending.takeDue(at: start + Nanoseconds(99)).isEmpty)
        #expect(results.values.isEmpty)
        #expect(pending.takeDue(at: start + Nanoseconds(100)).isEmpty)
        pending.handleApplied(id, 7)
        #expect(results.values == [.failure(.timedOut)])
        #expect(pending.nextDeadline == .distantFuture)
    }

    @Test func proposalIsRetriedWhileThereIsNoLeader() {
        var pending = makePending()
        let id = add(&pending)
        pending.handleFailure(id, .notLeader(leader: nil), retryAt: start + Nanoseconds(10), limit: 9)
        #expect(pending.takeDue(at: start + Nanoseconds(9)).isEmpty)
        #expect(pending.takeDue(at: start + Nanoseconds(10)).map(\.id) == [id])
        pending.handleFailure(id, .handingOver, retryAt: start + Nanoseconds(200), limit: 9)
        #expect(pending.takeDue(at: start + Nanoseconds(100)).isEmpty)
        #expect(results.values == [.failure(.noLeader)])
    }

    @Test func otherFailuresAreNotRetried() {
        var pending = makePending()
        for reason in [ProposalFailure.overloaded, .tooLarge, .superseded] {
            pending.handleFailure(add(&pending), reason, retryAt: start, limit: 9)
        }
        let tooLarge = ProposalError.beyondLimit(.tooLong(label: "change", limit: 9, offset: 0))
        #expect(results.values == [.failure(.overloaded), .failure(tooLarge), .failure(.unknownOutcome)])
    }
}
