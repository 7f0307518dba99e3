/// A node's part in anycast, as it reports it to its peers.
package enum AnycastStanding: UInt8, Sendable {
    /// The node announces nothing, or is about to withdraw.
    case withdrawn = 0
    /// The node is drained or outdated, and announces only as long as no other node does.
    case lastResort = 1
    case regular = 2
}
