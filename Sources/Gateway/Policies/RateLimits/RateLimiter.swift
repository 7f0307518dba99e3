import Posix
import Raft
import Synchronization

/// The counts of all rate limits of a node, shared by its workers.
package final class RateLimiter: Sendable {
    /// What is done about limits beside the requests: see `LimitAgent`.
    package enum Event: Sendable {
        /// A request of a worker waits for the owner of the counts.
        case ask(LimitAsk)
        /// There is something that other nodes do not know.
        case changed
        case follow(LimitAgent.Sight)
        case note([UInt8], NodeID)
        case stop
    }

    package let counts: LimitCounts
    package let busy = BusyKeys()
    /// Nil where no other node has to know.
    private let events: Mailbox<Event>?
    private let hasEnded = Atomic(false)

    package init(events: Mailbox<Event>? = nil) {
        self.events = events
        counts = LimitCounts()
    }

    deinit { counts.deallocate() }

    /// The keys that have used something.
    package var keyCount: Int { counts.reduce(0) { $0 + $1.count } }
    /// Of memory for them.
    package var bytes: Int { counts.reduce(0) { $0 + $1.bytes } }

    /// False where nobody will answer.
    func ask(_ ask: LimitAsk) -> Bool {
        guard let events, !hasEnded.load(ordering: .acquiring) else { return false }
        return events.post(.ask(ask))
    }

    /// Nobody takes the events any more.
    package func end() { hasEnded.store(true, ordering: .sequentiallyConsistent) }

    func noteChange() { events?.post(.changed) }
}

/// A request that waits for the owner of the counts.
package struct LimitAsk: Sendable {
    package var key: UInt64
    package var settings: LimitSettings
    package var waiter: PausedRequest

    package init(key: UInt64, settings: LimitSettings, waiter: PausedRequest) {
        self.key = key
        self.settings = settings
        self.waiter = waiter
    }
}

/// The parts of all keys, each under a lock of its own. Plain memory of a `RateLimiter`, so that requests retain nothing.
package struct LimitCounts: @unchecked Sendable {
    static let partCount = 64
    /// Of each part. A million keys find places in 50 MB.
    private static let mostPlaces = 1 << 15

    private let parts: UnsafeMutablePointer<Mutex<LimitPart>>
    /// Nobody has taken the last changes yet.
    private let hasNews: UnsafeMutablePointer<Atomic<Bool>>
    private let multiplier: UInt64

    init() {
        multiplier = .random(in: 0 ... .max) | 1
        hasNews = .allocate(capacity: 1)
        hasNews.initialize(to: Atomic(false))
        parts = .allocate(capacity: Self.partCount)
        for index in 0..<Self.partCount {
            let part = LimitPart(seed: .random(in: 0 ... .max), mostPlaces: Self.mostPlaces)
            (parts + index).initialize(to: Mutex(part))
        }
    }

    func deallocate() {
        parts.deinitialize(count: Self.partCount)
        parts.deallocate()
        hasNews.deinitialize(count: 1)
        hasNews.deallocate()
    }

    @inline(__always)
    private func part(of key: UInt64) -> UnsafeMutablePointer<Mutex<LimitPart>> {
        parts + Int(truncatingIfNeeded: (key &* multiplier) >> 58)
    }

    /// - Parameter isNews: the agent has to know that there are changes to take.
    @inline(__always)
    package func take(_ key: UInt64, _ settings: LimitSettings, at now: Instant, isNews: inout Bool) -> LimitDecision {
        let (decision, isChanged) = part(of: key).pointee.withLock { part in
            var isChanged = false
            let decision = part.take(key, settings, at: now, isNews: &isChanged)
            return (decision, isChanged)
        }
        isNews = isChanged && noteNews()
        return decision
    }

    /// True for the first news since the changes were taken.
    private func noteNews() -> Bool {
        guard !hasNews.pointee.load(ordering: .relaxed) else { return false }
        return !hasNews.pointee.exchange(true, ordering: .relaxed)
    }

    func giveBack(_ key: UInt64, _ settings: LimitSettings) {
        part(of: key).pointee.withLock { $0.giveBack(key, settings) }
    }

    func enter(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
        part(of: key).pointee.withLock { $0.enter(key, limit: limit, at: now) }
    }

    func leave(_ key: UInt64) { part(of: key).pointee.withLock { $0.leave(key) } }

    // For the agent.

    func reduce<Result: Sendable>(_ first: Result, _ body: (Result, borrowing LimitPart) -> Result) -> Result {
        (0..<Self.partCount).reduce(first) { result, index in parts[index].withLock { body(result, $0) } }
    }

    func withPart<Result: Sendable>(_ index: Int, _ body: (inout LimitPart) -> Result) -> Result {
        parts[index].withLock { body(&$0) }
    }

    func withPart<Result: Sendable>(of key: UInt64, _ body: (inout LimitPart) -> Result) -> Result {
        part(of: key).pointee.withLock { body(&$0) }
    }

    func takeUses(at now: Instant) -> [LimitUse] {
        hasNews.pointee.store(false, ordering: .sequentiallyConsistent)
        var uses: [LimitUse] = []
        for index in 0..<Self.partCount { withPart(index) { $0.takeUses(at: now, into: &uses) } }
        return uses
    }

    /// Of all parts; see there.
    func change(to mode: LimitMode, at now: Instant) -> (uses: [LimitUse], returned: [LimitQuestion]) {
        hasNews.pointee.store(false, ordering: .sequentiallyConsistent)
        var (uses, returned): ([LimitUse], [LimitQuestion]) = ([], [])
        for index in 0..<Self.partCount { withPart(index) { $0.change(to: mode, at: now, into: &uses, &returned) } }
        return (uses, returned)
    }
}
