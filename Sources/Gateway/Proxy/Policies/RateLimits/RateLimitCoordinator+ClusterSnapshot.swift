import Raft

extension RateLimitCoordinator {
    /// This node's view of the cluster, as far as rate limiting needs it.
    package struct ClusterSnapshot: Equatable, Sendable {
        package enum Role: Equatable, Sendable {
            case owner
            case borrower(of: NodeID)
            case leaderless
        }

        package var role: Role
        package var voters: Int
        package var connectedPeers: [NodeID]
        /// The number of connections to other nodes opened so far. An increase can mean that a node has restarted and
        /// needs a snapshot of all rate limit buckets.
        package var openedConnections: UInt64

        package init(role: Role, voters: Int, connectedPeers: [NodeID], openedConnections: UInt64) {
            self.role = role
            self.voters = voters
            self.connectedPeers = connectedPeers
            self.openedConnections = openedConnections
        }
    }
}
