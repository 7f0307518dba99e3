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
    private var waiting: [(waiter: Waiter, index: LogIndex, peers: Set<NodeID>, deadline: Instant)] = []
    private var inForce: [NodeID: LogIndex] = [:]
    private var sentRequests: [NodeID: (index: LogIndex, at: Instant)] = [:]
    private var receivedRequests: [NodeID: LogIndex] = [:]
    /// Whether the old process of an upgrade may still serve clients with its routing table, which no longer changes.
    package var isTakingOver: Bool = false

    package init(of localID: NodeID) { self.localID = localID }

    /// Whether this node or a peer waits for a change.
    package var isAwaited: Bool { !waiting.isEmpty || !receivedRequests.isEmpty }

    package mutating func add(_ waiter: Waiter, for index: LogIndex, on peers: ServingPeers, at now: Instant) {
        waiting.append((waiter, index, Set(peers.reachable), now + Self.timeout))
    }

    package mutating func handle(_ message: ChangeConfirmation, from peer: NodeID) {
        switch message {
        case .reply(let index): inForce[peer] = max(index, inForce[peer] ?? .zero)
        case .request(let index): receivedRequests[peer] = index
        }
    }

    /// - Parameter served: The index up to which changes are in force in this process.
    package mutating func turn(inForceThrough served: LogIndex, peers: ServingPeers, at now: Instant) -> Result {
        var result = Result()
        let local: LogIndex = isTakingOver ? .zero : served
        inForce[localID] = local
        for (peer, index) in receivedRequests where index <= local {
            result.messages.append((.reply(local), peer))
            receivedRequests[peer] = nil
        }
        // A process that has just taken over hears from its peers only after it has accepted changes.
        for position in waiting.indices { waiting[position].peers.formUnion(peers.reachable) }
        var needed: [NodeID: LogIndex] = [:]
        waiting = waiting.filter { change in
            let lagging = ([localID] + change.peers.filter(peers.present.contains).sorted()).filter {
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
