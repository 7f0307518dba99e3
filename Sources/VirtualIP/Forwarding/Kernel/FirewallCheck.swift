import Posix

/// Notices a firewall that drops an owner's packets because their address is not local. No probe can show that while the
/// node holds the address. A packet socket sees the clients' packets before the firewall, and a raw socket after it.
///
/// One packet that passes settles the question until the address returns, so a client that is banned later does not count.
struct FirewallCheck {
    private struct Observation {
        let afterFirewall: RawTCPSocket
        /// Opened only if nothing has passed for a while, because it copies every packet.
        let beforeFirewall = PacketCaptures()
        let startedAt: Instant
        var arrivals = 0
        var probedAt: Instant?
    }

    private static let captureDelay = Nanoseconds.milliseconds(200)
    /// A segment and a retransmission.
    private static let minArrivals = 2
    private static let maxProbedClients = 16
    private static let probeTimeout = Nanoseconds.seconds(1)

    private var observations: [IPAddress: Observation] = [:]
    private var settled: Set<IPAddress> = []

    /// Call this before `grants` are renewed, because the gate has dropped packets if one has lapsed.
    mutating func dropsPackets(
        under grants: [IPAddress: Instant], on links: [IPAddress: ForwardingTable.Link],
        of flows: (IPAddress) -> Set<TCPFlow>
    ) -> Bool {
        let now = Instant.now()
        let granted = grants.filter { now < $0.value }
        settled.formIntersection(grants.keys)
        for address in observations.keys where granted[address] == nil { end(address) }
        for address in granted.keys where observations[address] == nil && !settled.contains(address) {
            guard let socket = try? RawTCPSocket(at: address, isTransparent: true) else {
                settled.insert(address)
                continue
            }
            observations[address] = Observation(afterFirewall: socket, startedAt: now)
        }
        return Array(observations.keys).contains { observe($0, on: links[$0], flows($0), at: now) }
    }

    private mutating func observe(
        _ address: IPAddress, on link: ForwardingTable.Link?, _ flows: Set<TCPFlow>, at now: Instant
    ) -> Bool {
        guard var observation = observations[address], let link else { return false }
        var header = [UInt8](repeating: 0, count: 64)
        if observation.afterFirewall.receive(&header) != nil {
            end(address)
            settled.insert(address)
            return false
        }
        if let probedAt = observation.probedAt { return now - probedAt >= Self.probeTimeout }
        let captures = observation.beforeFirewall
        if captures.descriptors.isEmpty, now - observation.startedAt >= Self.captureDelay {
            try? captures.capture(on: link.index, filter: PacketRelayBPFFilter.program(.everything, for: [address]))
        }
        observation.arrivals += captures.takePackets().map(\.segment).count {
            !$0.isSYN && $0.flow.map(flows.contains) == true
        }
        if observation.arrivals >= Self.minArrivals {
            // The firewall may refuse only this client, so idle ones are made to send an ACK.
            let clients = Dictionary(flows.map { ($0.peer.ip, $0) }) { first, _ in first }
            for record in ConnectionRebuildRecord.all(of: clients.values.prefix(Self.maxProbedClients)) {
                observation.afterFirewall.sendProbe(record)
            }
            observation.probedAt = now
            captures.close()
        }
        observations[address] = observation
        return false
    }

    private mutating func end(_ address: IPAddress) {
        observations.removeValue(forKey: address)?.beforeFirewall.close()
    }
}
