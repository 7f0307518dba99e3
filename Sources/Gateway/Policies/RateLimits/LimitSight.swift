import Raft

extension LimitAgent {
    /// What this node sees of the cluster.
    package struct Sight: Equatable, Sendable {
        package enum Role: Equatable, Sendable {
            case owner
            case borrower(of: NodeID)
            /// Nobody leads.
            case alone
        }

        package var role: Role
        package var voters: Int
        /// The others with an open connection.
        package var connected: [NodeID]
        /// With each more there may be a process that knows nothing yet.
        package var openedConnections: UInt64

        package init(role: Role, voters: Int, connected: [NodeID], openedConnections: UInt64) {
            self.role = role
            self.voters = voters
            self.connected = connected
            self.openedConnections = openedConnections
        }
    }
}
