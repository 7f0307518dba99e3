import Posix

/// Tracks this node's linearizable reads until they are served, including their retries and timeouts.
package struct PendingLinearizableReads: ~Copyable {
    package typealias Completion = @Sendable (Result<LogIndex, LinearizableReadError>) -> Void

    private struct Pending {
        var deadline: Instant
        var retryAt: Instant
        /// Whether an attempt at this read was rejected by a node that is not the leader. A timeout is then reported as
        /// `noLeader`.
        var isRefused = false
        var completion: Completion
    }

    private static var maxCount: Int { 1 << 14 }

    private let boot: UInt64
    private var sequence: UInt64 = 0
    private var pending: [LinearizableReadID: Pending] = [:]
    /// A time no later than the next timeout or retry of any pending read.
    package private(set) var nextDeadline = Instant.distantFuture

    package init(boot: UInt64) { self.boot = boot }

    /// Registers a read and returns its ID, or returns nil if too many are pending. The read is retried at `retryAt`,
    /// because requests and replies can be lost.
    package mutating func add(deadline: Instant, retryAt: Instant, _ completion: @escaping Completion)
        -> LinearizableReadID?
    {
        guard pending.count < Self.maxCount else { return nil }
        sequence += 1
        let id = LinearizableReadID(boot: boot, sequence: sequence)
        pending[id] = Pending(deadline: deadline, retryAt: retryAt, completion: completion)
        nextDeadline = min(nextDeadline, deadline, retryAt)
        return id
    }

    package mutating func handleServed(_ id: LinearizableReadID, index: LogIndex) {
        pending.removeValue(forKey: id)?.completion(.success(index))
    }

    package mutating func handleFailure(_ id: LinearizableReadID, _ reason: LinearizableReadFailure, retryAt: Instant) {
        switch reason {
        case .notLeader:
            guard pending[id] != nil else { return }
            pending[id]!.retryAt = retryAt
            pending[id]!.isRefused = true
            nextDeadline = min(nextDeadline, retryAt)
        case .overloaded:
            pending.removeValue(forKey: id)?.completion(.failure(.overloaded))
        }
    }

    /// Fails the reads that have timed out, and returns those that are due for a retry. A retry keeps its ID, so that a
    /// late reply still counts: every attempt began after the read was requested.
    package mutating func takeDue(at now: Instant, retryAt: Instant) -> [LinearizableReadID] {
        guard nextDeadline <= now else { return [] }
        var due: [LinearizableReadID] = []
        nextDeadline = .distantFuture
        for (id, read) in pending {
            if read.deadline <= now {
                pending[id] = nil
                read.completion(.failure(read.isRefused ? .noLeader : .timedOut))
            } else if read.retryAt <= now {
                pending[id]?.retryAt = retryAt
                due.append(id)
                nextDeadline = min(nextDeadline, read.deadline, retryAt)
            } else {
                nextDeadline = min(nextDeadline, read.deadline, read.retryAt)
            }
        }
        return due
    }

    package mutating func failAll(_ error: LinearizableReadError) {
        let all = pending
        pending = [:]
        for read in all.values { read.completion(.failure(error)) }
    }
}
