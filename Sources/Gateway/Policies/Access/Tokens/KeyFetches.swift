import Posix
import Raft

/// Who waits for the keys of an issuer.
package enum KeyWaiter: Sendable {
    case request(PausedRequest)
    /// It has requests that wait.
    case node(NodeID)
}

/// When an issuer is asked for its keys, and who waits for them.
package struct KeyFetches: Sendable {
    /// From the beginning of one to the beginning of the next: strangers can name any key.
    package static let pause = Nanoseconds.seconds(1)

    private var isUnderWay = false
    private var isWanted = false
    private var next = Instant.zero
    /// They had come when the present one began, so that it has the keys of their tokens.
    private var served: [KeyWaiter] = []
    private var late: [KeyWaiter] = []

    package init() {}

    /// When `begin` has something to do.
    package var deadline: Instant { isWanted && !isUnderWay ? next : .distantFuture }
    package var waiting: Int { served.count + late.count }
    package var isAtRest: Bool { !isWanted && !isUnderWay }

    /// - Parameter waiter: nil where nobody waits.
    package mutating func want(_ waiter: KeyWaiter?) {
        isWanted = true
        if let waiter { late.append(waiter) }
    }

    /// Whether the issuer is to be asked now.
    package mutating func begin(at now: Instant, pause: Nanoseconds = Self.pause) -> Bool {
        guard deadline <= now else { return false }
        (isUnderWay, isWanted, next) = (true, false, now + pause)
        (served, late) = (late, [])
        return true
    }

    /// Whom it was asked by is not the one to ask any more.
    package mutating func beginAnew() {
        guard isUnderWay else { return }
        (isUnderWay, isWanted, next) = (false, true, .zero)
        (served, late) = ([], served + late)
    }

    /// Ends the fetch, and returns the outcome for each waiter. Late ones check the new keys, and may ask again.
    package mutating func end(_ outcome: KeyOutcome) -> [(KeyWaiter, KeyOutcome)] {
        defer { (served, late, isUnderWay, isWanted) = ([], [], false, false) }
        return served.map { ($0, outcome) } + late.map { ($0, outcome == .latest ? .earlier : outcome) }
    }

    /// Keys have come by another way: requests look at them, and may ask again.
    package mutating func release() -> [PausedRequest] {
        let all = served + late
        let nodes = all.filter { if case .node = $0 { true } else { false } }
        (served, late) = ([], nodes)
        if nodes.isEmpty { isWanted = false }
        return all.compactMap { if case .request(let request) = $0 { request } else { nil } }
    }
}
