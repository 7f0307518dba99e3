import Posix

/// Tells a copy of a peer's machine from a restart of the peer. Once a copy has been accepted, the original looks like
/// a data directory that was rolled back, and is refused permanently.
///
/// The source address alone proves nothing, because a peer may be behind NAT or have several addresses.
package struct CloneDetector: Sendable {
    /// Peers send a report at least every two seconds.
    private static let silenceTimeout = Nanoseconds.seconds(3)
    /// A refused node retries every second.
    private static let reportLifetime = Nanoseconds.seconds(5)

    /// The address from which the peer last connected.
    private var source: IPAddress?
    private var lastClone: (source: IPAddress, at: Instant)?

    package init() {}

    /// Returns whether a connection from `address` comes from a copy of the peer.
    ///
    /// - Parameters:
    ///   - isNewProcess: Whether the caller reports another process start than the peer did before.
    ///   - memberAddress: The peer's configured address, or nil if that is a host name, whose addresses may change.
    ///   - lastActivity: The time of the peer's last message, or nil if it has no other connection.
    package mutating func isClone(
        from address: IPAddress, isNewProcess: Bool, memberAddress: IPAddress?, lastActivity: Instant?, at now: Instant
    ) -> Bool {
        let isStillConnected = lastActivity.map { now - $0 < Self.silenceTimeout } ?? false
        guard isNewProcess, let source, source != address, address != memberAddress,
            isStillConnected || source == memberAddress
        else {
            source = address
            return false
        }
        lastClone = (address, now)
        return true
    }

    /// Returns the address of a copy that has recently tried to connect.
    package func clone(at now: Instant) -> IPAddress? {
        lastClone.flatMap { now - $0.at < Self.reportLifetime ? $0.source : nil }
    }
}
