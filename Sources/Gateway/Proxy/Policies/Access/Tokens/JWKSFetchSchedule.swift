import Posix
import Raft

/// A local request or another node that is waiting for a JWKS fetch.
package enum JWKSWaiter: Sendable {
    case request(SuspendedRequest)
    /// A follower that has requests of its own waiting for the keys.
    case node(NodeID)
}

/// Rate-limits the JWKS fetches for one issuer and tracks the requests and nodes that wait for them.
package struct JWKSFetchSchedule: Sendable {
    /// The minimum interval between the starts of two fetches. Any unauthenticated client can trigger a fetch by naming
    /// an unknown key ID.
    package static let minInterval = Nanoseconds.seconds(1)

    private var isInFlight = false
    private var isRequested = false
    private var nextAllowed = Instant.zero
    /// The waiters that arrived before the current fetch started, so that its result must include the keys of their
    /// tokens.
    private var currentWaiters: [JWKSWaiter] = []
    private var lateWaiters: [JWKSWaiter] = []

    package init() {}

    /// The time at which `start` will next start a fetch, or the distant future if none is requested or one is in
    /// flight.
    package var deadline: Instant { isRequested && !isInFlight ? nextAllowed : .distantFuture }
    package var waiterCount: Int { currentWaiters.count + lateWaiters.count }
    package var isIdle: Bool { !isRequested && !isInFlight }

    /// - Parameter waiter: The request or node to notify of the outcome, or nil for a background refresh.
    package mutating func requestFetch(_ waiter: JWKSWaiter?) {
        isRequested = true
        if let waiter { lateWaiters.append(waiter) }
    }

    /// Marks a fetch as in flight if one is due. Returns true if the caller must now perform it.
    package mutating func start(at now: Instant, minInterval: Nanoseconds = Self.minInterval) -> Bool {
        guard deadline <= now else { return false }
        (isInFlight, isRequested, nextAllowed) = (true, false, now + minInterval)
        (currentWaiters, lateWaiters) = (lateWaiters, [])
        return true
    }

    /// Abandons the fetch in flight and requests a new one at once, for example because the leader has changed.
    package mutating func restart() {
        guard isInFlight else { return }
        (isInFlight, isRequested, nextAllowed) = (false, true, .zero)
        (currentWaiters, lateWaiters) = ([], currentWaiters + lateWaiters)
    }

    /// Ends the fetch and returns the outcome for each waiter. Waiters that arrived after it started check the new keys
    /// and may request another fetch.
    package mutating func finish(_ outcome: JWKSFetchOutcome) -> [(JWKSWaiter, JWKSFetchOutcome)] {
        defer { (currentWaiters, lateWaiters, isInFlight, isRequested) = ([], [], false, false) }
        return currentWaiters.map { ($0, outcome) } + lateWaiters.map { ($0, outcome == .latest ? .earlier : outcome) }
    }

    /// Removes and returns the waiting requests, because keys have arrived by replication. The requests check those
    /// keys and may request another fetch.
    package mutating func releaseRequests() -> [SuspendedRequest] {
        let all = currentWaiters + lateWaiters
        let nodes = all.filter { if case .node = $0 { true } else { false } }
        (currentWaiters, lateWaiters) = ([], nodes)
        if nodes.isEmpty { isRequested = false }
        return all.compactMap { if case .request(let request) = $0 { request } else { nil } }
    }
}
