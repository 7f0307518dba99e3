import Posix
import Raft

/// Decides when a committed change is in force on every reachable node. It does no I/O.
///
/// Each waiter belongs to an admin connection, which bounds their number.
package struct UnconfirmedChanges<Waiter: Sendable>: Sendable {
    package struct Result: Sendable {
        package var messages: [(message: ChangeConfirmation, to: NodeID)] = []
        /// The changes that are in force or have timed out, with the nodes that do not serve them yet.
        package var finished: [(waiter: Waiter, lagging: [NodeID])] = []
    }

    package static var timeout: Nanoseconds { .seconds(5) }
    /// A request is lost if its connection breaks.
    private static var retryInterval: Nanoseconds { .milliseconds(200) }

    private let localID: NodeID
    private var waiting: [(waiter: Waiter, index: LogIndex, peers: [NodeID], deadline: Instant)] = []
    private var inForce: [NodeID: LogIndex] = [:]
    private var sentRequests: [NodeID: (index: LogIndex, at: Instant)] = [:]
    private var receivedRequests: [NodeID: LogIndex] = [:]

    package init(of localID: NodeID) { self.localID = localID }

    /// Whether this node or a peer waits for a change.
    package var isAwaited: Bool { !waiting.isEmpty || !receivedRequests.isEmpty }

    /// - Parameter peers: The peers that are reachable now. Later on, a large change can delay their reports.
    package mutating func add(_ waiter: Waiter, for index: LogIndex, on peers: [NodeID], at now: Instant) {
        waiting.append((waiter, index, peers, now + Self.timeout))
    }

    package mutating func handle(_ message: ChangeConfirmation, from peer: NodeID) {
        switch message {
        case .reply(let index): inForce[peer] = max(index, inForce[peer] ?? .zero)
        case .request(let index): receivedRequests[peer] = index
        }
    }

    /// - Parameter local: The index up to which changes are in force on this node.
    package mutating func turn(inForceThrough local: LogIndex, connected: [NodeID], at now: Instant) -> Result {
        var result = Result()
        inForce[localID] = local
        for (peer, index) in receivedRequests where index <= local {
            result.messages.append((.reply(local), peer))
            receivedRequests[peer] = nil
        }
        var needed: [NodeID: LogIndex] = [:]
        waiting = waiting.filter { change in
            let lagging = ([localID] + change.peers.filter(connected.contains)).filter {
                inForce[$0] ?? .zero < change.index
            }
            guard lagging.isEmpty || now >= change.deadline else {
                for peer in lagging where peer != localID {
                    needed[peer] = min(change.index, needed[peer] ?? change.index)
                }
                return true
            }
            result.finished.append((change.waiter, lagging))
            return false
        }
        for (peer, index) in needed.sorted(by: { $0.key < $1.key }) {
            if let sent = sentRequests[peer], sent.index == index, now < sent.at + Self.retryInterval { continue }
            sentRequests[peer] = (index, now)
            result.messages.append((.request(index), peer))
        }
        return result
    }
}
