import Posix

/// Notices a firewall that drops an owner's packets because their address is not local. No probe can show that while the
/// node holds the address. A packet socket sees the clients' packets before the firewall, and a raw socket after it.
struct FirewallCheck {
    private struct Observation {
        let afterFirewall: RawTCPSocket
        /// Opened only if nothing has passed for a while, because it copies every packet.
        let beforeFirewall = PacketCaptures()
        let startedAt: Instant
        var arrivals = 0
        var firstArrivalAt = Instant.distantFuture
    }

    private static let interval = Nanoseconds.seconds(5)
    private static let captureDelay = Nanoseconds.milliseconds(200)
    /// A segment and two retransmissions.
    private static let minArrivals = 3
    private static let minDuration = Nanoseconds.seconds(1)

    private var observations: [IPAddress: Observation] = [:]
    private var nextStarts: [IPAddress: Instant] = [:]

    /// Call this before `grants` are renewed, because the gate has dropped packets if one has lapsed.
    mutating func dropsPackets(
        under grants: [IPAddress: Instant], on links: [IPAddress: ForwardingTable.Link], of isOwned: (TCPFlow) -> Bool
    ) -> Bool {
        let now = Instant.now()
        let granted = grants.filter { now < $0.value }
        for address in observations.keys where granted[address] == nil { end(address) }
        nextStarts = nextStarts.filter { granted[$0.key] != nil }
        for address in granted.keys where now >= nextStarts[address] ?? .zero {
            guard let socket = try? RawTCPSocket(at: address, isTransparent: true) else {
                nextStarts[address] = now + Self.interval
                continue
            }
            observations[address] = Observation(afterFirewall: socket, startedAt: now)
            nextStarts[address] = .distantFuture
        }
        return Array(observations.keys).contains { observe($0, on: links[$0], of: isOwned, at: now) }
    }

    private mutating func observe(
        _ address: IPAddress, on link: ForwardingTable.Link?, of isOwned: (TCPFlow) -> Bool, at now: Instant
    ) -> Bool {
        guard var observation = observations[address], let link else { return false }
        var header = [UInt8](repeating: 0, count: 64)
        if observation.afterFirewall.receive(&header) != nil {
            end(address)
            nextStarts[address] = now + Self.interval
            return false
        }
        let captures = observation.beforeFirewall
        if captures.descriptors.isEmpty, now - observation.startedAt >= Self.captureDelay {
            try? captures.capture(on: link.index, filter: PacketRelayBPFFilter.program(.everything, for: [address]))
        }
        // The verdict precedes the count, so that the last packets have had the time to pass.
        if observation.arrivals >= Self.minArrivals, now - observation.firstArrivalAt >= Self.minDuration {
            return true
        }
        observation.arrivals += captures.takePackets().count {
            !$0.segment.isSYN && $0.segment.flow.map(isOwned) == true
        }
        if observation.arrivals > 0 { observation.firstArrivalAt = min(observation.firstArrivalAt, now) }
        observations[address] = observation
        return false
    }

    private mutating func end(_ address: IPAddress) {
        observations.removeValue(forKey: address)?.beforeFirewall.close()
    }
}
