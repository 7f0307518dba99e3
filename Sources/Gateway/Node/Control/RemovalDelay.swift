import Posix

/// Decides whether the leader postpones the removal of a running node. A removed node gets no grants, so the connections
/// that it still serves for addresses that have moved would end at once.
package enum RemovalDelay {
    /// This is the default `moveTimeout` of a drain.
    package static let limit = Nanoseconds.seconds(10)
    /// The previous leader reports its connections a moment after the transfer.
    private static let reportDelay = Nanoseconds.milliseconds(300)

    /// - Parameter ownedConnections: Nil if the node does not forward connections.
    package static func applies(ownedConnections: Int?, sinceRequest: Nanoseconds, sinceElection: Nanoseconds) -> Bool {
        guard let ownedConnections, sinceRequest < limit else { return false }
        return ownedConnections > 0 || sinceElection < reportDelay
    }
}
