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
    package static let pause = Nanoseconds.seconds(1)

    private var isUnderWay = false
    private var isWanted = false
    private var next = Instant.zero
    /// The waiters that arrived before the current fetch started, so that its result must include the keys of their
    /// tokens.
    private var served: [JWKSWaiter] = []
    private var late: [JWKSWaiter] = []

    package init() {}

    /// The time at which `start` will next start a fetch, or the distant future if none is requested or one is in
    /// flight.
    package var deadline: Instant { isWanted && !isUnderWay ? next : .distantFuture }
    package var waiting: Int { served.count + late.count }
    package var isAtRest: Bool { !isWanted && !isUnderWay }

    /// - Parameter waiter: The request or node to notify of the outcome, or nil for a background refresh.
    package mutating func want(_ waiter: JWKSWaiter?) {
        isWanted = true
        if let waiter { late.append(waiter) }
    }

    /// Marks a fetch as in flight if one is due. Returns true if the caller must now perform it.
    package mutating func begin(at now: Instant, pause: Nanoseconds = Self.pause) -> Bool {
        guard deadline <= now else { return false }
        (isUnderWay, isWanted, next) = (true, false, now + pause)
        (served, late) = (late, [])
        return true
    }

    /// Abandons the fetch in flight and requests a new one at once, for example because the leader has changed.
    package mutating func beginAnew() {
        guard isUnderWay else { return }
        (isUnderWay, isWanted, next) = (false, true, .zero)
        (served, late) = ([], served + late)
    }

    /// Ends the fetch and returns the outcome for each waiter. Waiters that arrived after it started check the new keys
    /// and may request another fetch.
    package mutating func end(_ outcome: JWKSFetchOutcome) -> [(JWKSWaiter, JWKSFetchOutcome)] {
        defer { (served, late, isUnderWay, isWanted) = ([], [], false, false) }
        return served.map { ($0, outcome) } + late.map { ($0, outcome == .latest ? .earlier : outcome) }
    }

    /// Removes and returns the waiting requests, because keys have arrived by replication. The requests check those
    /// keys and may request another fetch.
    package mutating func release() -> [SuspendedRequest] {
        let all = served + late
        let nodes = all.filter { if case .node = $0 { true } else { false } }
        (served, late) = ([], nodes)
        if nodes.isEmpty { isWanted = false }
        return all.compactMap { if case .request(let request) = $0 { request } else { nil } }
    }
}
