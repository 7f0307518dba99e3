import Posix
import Raft
import Synchronization
import Testing

struct PendingReadsTests {
    private final class ResultRecorder: Sendable {
        let all = Lock<[Result<LogIndex, LinearizableReadError>]>([])
        var values: [Result<LogIndex, LinearizableReadError>] { all.withLock { $0 } }
        func record(_ result: Result<LogIndex, LinearizableReadError>) { all.withLock { $0.append(result) } }
    }

    private let results = ResultRecorder()
    private let start = Instant(nanoseconds: 1000)

    private func add(_ pending: inout PendingLinearizableReads) -> LinearizableReadID {
        let results = results
        return pending.add(deadline: start + Nanoseconds(100), retryAt: start + Nanoseconds(30)) { results.record($0) }!
    }

    @Test func aLateReplyCompletesARetriedReadOnce() {
        var pending = PendingLinearizableReads(boot: 5)
        let first = add(&pending)
        #expect(pending.takeDue(at: start + Nanoseconds(29), retryAt: start + Nanoseconds(60)).isEmpty)
        let second = pending.takeDue(at: start + Nanoseconds(30), retryAt: start + Nanoseconds(60))
        #expect(second == [first])
        pending.handleServed(first, index: LogIndex(1))
        pending.handleServed(second[0], index: LogIndex(2))
        #expect(results.values == [.success(LogIndex(1))])
    }

    @Test func readWithoutALeaderFailsAtItsDeadline() {
        var pending = PendingLinearizableReads(boot: 5)
        let id = add(&pending)
        pending.handleFailure(id, .notLeader(leader: nil), retryAt: start + Nanoseconds(99))
        #expect(pending.takeDue(at: start + Nanoseconds(100), retryAt: .distantFuture).isEmpty)
        #expect(results.values == [.failure(.noLeader)])
    }

    @Test func overloadIsNotRetried() {
        var pending = PendingLinearizableReads(boot: 5)
        pending.handleFailure(add(&pending), .overloaded, retryAt: start)
        #expect(results.values == [.failure(.overloaded)])
    }
}
