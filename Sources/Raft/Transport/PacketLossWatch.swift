import Posix

/// Tells a path that loses only large packets from one that was down for a while. Both let the bulk lane time out.
package struct PacketLossWatch {
    /// Longer than the pauses between heartbeats and between reports; shorter than an outage that ends a connection.
    private static let silence = Nanoseconds.seconds(1)
    private static let memory = Nanoseconds.seconds(30)

    package private(set) var lastHeard: Instant?
    /// The peer has not been silent since then.
    private var heardSince = Instant.zero
    private var lostAt: Instant?

    package init() {}

    package mutating func heard(at now: Instant) {
        if isSilent(at: now) { heardSince = now }
        lastHeard = now
    }

    /// The bulk lane was given up, because what was sent was not acknowledged.
    package mutating func timedOut(at now: Instant) {
        if !isSilent(at: now), heardSince + Transport.userTimeout <= now { lostAt = now }
    }

    /// Small packets arrive, and large ones did not lately.
    package func losesLargePackets(at now: Instant) -> Bool {
        lostAt.map { heardSince < $0 && now < $0 + Self.memory && !isSilent(at: now) } ?? false
    }

    private func isSilent(at now: Instant) -> Bool { lastHeard.map { now > $0 + Self.silence } ?? true }
}
