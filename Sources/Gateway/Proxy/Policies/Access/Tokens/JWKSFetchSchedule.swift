import Posix
import Raft

/// A local request or another node that is waiting for a JWKS fetch.
package enum JWKSWaiter: Sendable {
    case request(SuspendedRequestHandle)
    /// A follower that has asked this node for a JWT key set because client requests are waiting for it there.
    case node(NodeID)
}

/// Rate-limits the JWKS fetches for one issuer and tracks the requests and nodes that wait for them.
package struct JWKSFetchSchedule: Sendable {
    /// The minimum interval between the starts of two JWKS fetches from one issuer. Any unauthenticated client can
    /// trigger a fetch by naming an unknown key ID.
    package static let minInterval = Nanoseconds.seconds(1)

    private var isInFlight = false
    private var isRequested = false
    private var nextAllowed = Instant.zero
    /// The requests and nodes that were waiting before the current JWKS fetch started. For them its result is final: a
    /// key that it lacks is not valid.
    private var currentWaiters: [JWKSWaiter] = []
    private var lateWaiters: [JWKSWaiter] = []

    package init() {}

    /// The time at which the next JWKS fetch may start, or the distant future if none is requested or one is in flight.
    package var deadline: Instant { isRequested && !isInFlight ? nextAllowed : .distantFuture }
    package var waiterCount: Int { currentWaiters.count + lateWaiters.count }
    package var isIdle: Bool { !isRequested && !isInFlight }

    /// Requests a JWKS fetch, which starts when the rate limit allows.
    ///
    /// - Parameter waiter: The request or node to notify of the outcome, or nil for a background refresh.
    package mutating func requestFetch(_ waiter: JWKSWaiter?) {
        isRequested = true
        if let waiter { lateWaiters.append(waiter) }
    }

    /// Marks a JWKS fetch as in flight if one is due. Returns true if the caller must now perform it.
    package mutating func start(at now: Instant, minInterval: Nanoseconds = Self.minInterval) -> Bool {
        guard deadline <= now else { return false }
        (isInFlight, isRequested, nextAllowed) = (true, false, now + minInterval)
        (currentWaiters, lateWaiters) = (lateWaiters, [])
        return true
    }

    /// Abandons the JWKS fetch in flight and requests a new one at once, for example because the leader has changed.
    package mutating func restart() {
        guard isInFlight else { return }
        (isInFlight, isRequested, nextAllowed) = (false, true, .zero)
        (currentWaiters, lateWaiters) = ([], currentWaiters + lateWaiters)
    }

    /// Ends the JWKS fetch and returns the outcome for each waiting request or node. Those that arrived after the fetch
    /// started check the new keys and may request another fetch.
    package mutating func finish(_ outcome: JWKSFetchOutcome) -> [(JWKSWaiter, JWKSFetchOutcome)] {
        defer { (currentWaiters, lateWaiters, isInFlight, isRequested) = ([], [], false, false) }
        return currentWaiters.map { ($0, outcome) } + lateWaiters.map { ($0, outcome == .latest ? .earlier : outcome) }
    }

    /// Removes and returns the requests that wait for a JWKS fetch, because keys have arrived through Raft replication.
    /// The requests check those keys and may request another fetch.
    package mutating func releaseRequests() -> [SuspendedRequestHandle] {
        let all = currentWaiters + lateWaiters
        let nodes = all.filter { if case .node = $0 { true } else { false } }
        (currentWaiters, lateWaiters) = ([], nodes)
        if nodes.isEmpty { isRequested = false }
        return all.compactMap { if case .request(let request) = $0 { request } else { nil } }
    }
}
