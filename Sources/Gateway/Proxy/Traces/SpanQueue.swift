import Posix

/// The encoded spans that wait for the collector. It decides when a batch is sent and which spans are dropped, and does
/// no I/O.
package struct SpanQueue {
    package struct Batch {
        package var bytes: [UInt8] = []
        package var spanCount = 0
    }

    package enum Result: Equatable {
        case accepted
        /// The collector will not accept these spans however often they are sent.
        case refused
        case failed(retryAfter: Nanoseconds? = nil)
    }

    package static let batchSpans = 512
    package static let maxBatches = 16
    package static let interval = Nanoseconds.seconds(5)
    static let maxRetryAfter = Nanoseconds.seconds(300)
    private static let backoffRange = Nanoseconds.seconds(1)...Nanoseconds.seconds(15)

    private var batches: [Batch] = []
    private var flushAt: Instant
    /// The time before which nothing is sent, after a failure.
    private var retryAt = Instant.zero
    private var backoff = backoffRange.lowerBound

    package init(at now: Instant) { flushAt = now + Self.interval }

    /// The time at which a batch that is not full is due.
    package var deadline: Instant { retryAt == .zero ? flushAt : retryAt }

    /// Lets `write` append `spanCount` spans. Returns false without calling it if the queue is full.
    package mutating func append(spanCount: Int, _ write: (inout [UInt8]) -> Void) -> Bool {
        if batches.last?.spanCount ?? Self.batchSpans >= Self.batchSpans {
            guard batches.count < Self.maxBatches else { return false }
            batches.append(Batch())
        }
        write(&batches[batches.count - 1].bytes)
        batches[batches.count - 1].spanCount += spanCount
        return true
    }

    /// Returns the batch to send now, if any. Report what became of it to `finish` before anything is appended.
    package mutating func next(at now: Instant) -> Batch? {
        guard now >= retryAt else { return nil }
        let isDue = now >= deadline
        if isDue, batches.count <= 1 { flushAt = now + Self.interval }
        retryAt = .zero
        return batches.first.flatMap { isDue || $0.spanCount >= Self.batchSpans ? $0 : nil }
    }

    package mutating func finish(_ result: Result, at now: Instant) {
        switch result {
        case .accepted:
            batches.removeFirst()
            return backoff = Self.backoffRange.lowerBound
        case .refused:
            batches.removeFirst()
            retryAt = now + backoff
        case .failed(let retryAfter): retryAt = now + max(backoff, retryAfter ?? .zero)
        }
        backoff = min(backoff * 2, Self.backoffRange.upperBound)
    }

    /// Makes all spans due at once.
    package mutating func flush() { (flushAt, retryAt) = (.zero, .zero) }
}
