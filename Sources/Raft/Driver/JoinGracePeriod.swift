import Posix

/// Nodes that join together refuse each other until the log has told each of the other. That is a problem only if it
/// lasts.
package struct JoinGracePeriod {
    private static let duration: Nanoseconds = .seconds(10)

    private var refusedSince: [NodeID: Instant] = [:]

    package init() {}

    /// Takes the current refusal of each peer, and returns the peers whose refusal is not yet worth reporting.
    package mutating func excusedPeers(among refusals: [(peer: NodeID, reason: PeerRefusal?)], at now: Instant) -> Set<
        NodeID
    > {
        let previous: [NodeID: Instant] = refusedSince
        refusedSince = [:]
        for (peer, reason) in refusals where reason?.cause == .unknownJoiner {
            refusedSince[peer] = previous[peer] ?? now
        }
        return Set(refusedSince.filter { _, since in now - since < Self.duration }.keys)
    }
}
