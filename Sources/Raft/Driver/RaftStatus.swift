import Posix

/// A node's view of itself and its peers at the end of one iteration of the consensus loop.
package struct RaftStatus: Sendable {
    package var at: Instant
    package var raft: RaftCoreStatus
    package var peers: [Peer]

    package struct Peer: Sendable {
        package var id: NodeID
        package var address: String
        /// The peer's socket address, or nil while its host name is unresolved.
        package var resolved: SocketAddress?
        /// Whether a connection to the peer is open and has completed its handshake.
        package var isConnected: Bool
        /// The time at which this node last received anything from the peer, or nil if it never has.
        package var lastReceived: Instant?
        /// The peer's match index. It is nil unless this node is the leader.
        package var matched: LogIndex?
        /// The number of frames that were dropped because the connection to the peer was not open or its send queue was
        /// full.
        package var framesDropped: UInt64
        /// The reason why this node refuses the peer or the peer refuses this node, or nil if neither does.
        package var refusal: PeerRefusal?
        /// Whether this node has dialed the peer without TLS.
        package var usesPlaintext: Bool
        /// Whether this node refuses the peer because the peer's data directory was rolled back.
        package var isRolledBack: Bool
        /// Whether the peer refuses this node because this node's data directory was rolled back.
        package var reportsRollback: Bool
        /// Whether this node refuses the peer because of its version.
        package var isOutdated: Bool

        /// A refusal outlasts the peer's process. While that runs, it sends something at least every two seconds.
        package func isHeard(at now: Instant) -> Bool { lastReceived.map { now - $0 < .seconds(3) } ?? false }
    }

    init(at now: Instant, raft: RaftCoreStatus, transport: [PeerTransport.PeerState]) {
        at = now
        self.raft = raft
        peers = transport.map { peer in
            Peer(
                id: peer.id, address: peer.address, resolved: peer.resolved, isConnected: peer.isConnected,
                lastReceived: peer.lastReceived, matched: raft.peers.first { $0.id == peer.id }?.matched,
                framesDropped: peer.framesDropped, refusal: peer.refusal, usesPlaintext: peer.usesPlaintext,
                isRolledBack: peer.isRolledBack, reportsRollback: peer.reportsRollback, isOutdated: peer.isOutdated)
        }
    }
}
