import CLinux
import Posix

/// Buffers the TCP segments that arrive for addresses that this machine is releasing, and forwards them once a
/// neighbour announces the address. A lost SYN would cost its client a second, and a lost request 200 ms.
///
/// This is a pure state machine that does no I/O.
package struct HandoverPacketRelayBuffer: Sendable {
    package typealias MACAddress = [UInt8]

    package enum Scope: Sendable {
        /// Only SYNs are buffered for the node that takes over the virtual address.
        case newConnections
        /// All TCP segments are buffered, because the node that takes over the virtual address also resumes the open
        /// connections.
        case everything
    }

    /// An IP packet without its link-layer header.
    package struct Packet: Equatable, Sendable {
        package var bytes: [UInt8]
        package var version: IPVersion

        package init(_ bytes: [UInt8], _ version: IPVersion) {
            self.bytes = bytes
            self.version = version
        }
    }

    package enum IPVersion: Equatable, Sendable {
        case ipv4, ipv6
    }

    package struct Forward: Sendable {
        package var packet: Packet
        package var target: MACAddress
    }

    /// The capacity of the relay buffer. Packets that exceed it are dropped.
    package enum Limit {
        package static let maxPackets = 4096
        package static let maxBytes = 8 << 20
    }

    private struct BufferedPacket: Equatable, Sendable {
        var address: IPAddress
        var packet: Packet
        var isSYN: Bool
    }

    package var addresses: Set<IPAddress> = []
    package var scope = Scope.newConnections
    /// Whether segments of established connections stay buffered because the node that takes over their virtual address
    /// has not restored the connections yet.
    package var awaitsConnections = false
    private let localMAC: MACAddress
    private let mtu: Int
    private var buffered: [BufferedPacket] = []
    private var bufferedBytes = 0
    /// For each moving virtual address, the MAC address of the machine that has announced it, to which its packets are
    /// forwarded.
    private var nextHolders: [IPAddress: MACAddress] = [:]

    /// Creates an empty packet buffer. ARP and neighbour advertisements from `localMAC` are this machine's own, so they
    /// do not mark a forwarding target.
    package init(localMAC: MACAddress, mtu: Int) {
        self.localMAC = localMAC
        self.mtu = mtu
    }

    /// Buffers a TCP segment for a moving virtual address, or learns the address's new holder from an ARP or neighbour
    /// advertisement by the MAC address `sender`. Returns the packets to forward now.
    package mutating func handlePacket(_ bytes: [UInt8], protocolNumber: Int32, from sender: MACAddress) -> [Forward] {
        switch protocolNumber {
        case ETH_P_IP: return handleSegment(Packet(bytes, .ipv4))
        case ETH_P_IPV6:
            if let address = NeighbourPacket.advertisedTarget(bytes) { return handleAnnouncement(address, by: sender) }
            return handleSegment(Packet(bytes, .ipv6))
        case ETH_P_ARP:
            guard let address = NeighbourPacket.arpSender(bytes) else { return [] }
            return handleAnnouncement(address, by: sender)
        default: return []
        }
    }

    private mutating func handleSegment(_ packet: Packet) -> [Forward] {
        guard let segment = TCPPacket(packet), addresses.contains(segment.destination) else { return [] }
        switch scope {
        case .newConnections: if !segment.isSYN { return [] }
        case .everything: break
        }
        let mustWait = awaitsConnections && !segment.isSYN
        if !mustWait, let nextHolder = nextHolders[segment.destination] { return forwards(packet, to: nextHolder) }
        guard buffered.count < Limit.maxPackets, bufferedBytes + packet.bytes.count <= Limit.maxBytes else { return [] }
        buffered.append(
            BufferedPacket(address: segment.destination, packet: packet, isSYN: segment.isSYN))
        bufferedBytes += packet.bytes.count
        return []
    }

    private mutating func handleAnnouncement(_ address: IPAddress, by sender: MACAddress) -> [Forward] {
        guard sender != localMAC, addresses.contains(address) else { return [] }
        nextHolders[address] = sender
        return flush { $0.address == address }
    }

    /// Records that the node taking over the virtual addresses has restored the open connections, and returns the
    /// buffered packets to forward to it now.
    package mutating func didRestoreConnections() -> [Forward] {
        awaitsConnections = false
        return flush { _ in true }
    }

    /// Returns the buffered SYNs, with valid checksums, for addresses that this machine keeps after all. Their other
    /// packets are dropped, and the clients retransmit them.
    package mutating func takeForLocalDelivery(_ addresses: Set<IPAddress>) -> [Packet] {
        let returning = buffered.filter { addresses.contains($0.address) }
        buffered.removeAll { addresses.contains($0.address) }
        bufferedBytes = buffered.reduce(0) { $0 + $1.packet.bytes.count }
        for address in addresses { nextHolders[address] = nil }
        return returning.filter(\.isSYN).flatMap { resegment($0.packet) }
    }

    /// Removes and returns the buffered packets that match `isSelected` and can be forwarded now, which requires that
    /// another machine has announced their virtual address.
    private mutating func flush(_ isSelected: @escaping (BufferedPacket) -> Bool) -> [Forward] {
        let isDue = { [nextHolders, awaitsConnections] (buffered: BufferedPacket) in
            isSelected(buffered) && nextHolders[buffered.address] != nil && (buffered.isSYN || !awaitsConnections)
        }
        let due = buffered.filter(isDue)
        buffered.removeAll(where: isDue)
        bufferedBytes = buffered.reduce(0) { $0 + $1.packet.bytes.count }
        return due.flatMap { buffered in nextHolders[buffered.address].map { forwards(buffered.packet, to: $0) } ?? [] }
    }

    private func forwards(_ packet: Packet, to nextHolder: MACAddress) -> [Forward] {
        resegment(packet).map { Forward(packet: $0, target: nextHolder) }
    }

    private func resegment(_ packet: Packet) -> [Packet] {
        TCPPacket(packet)?.resegment(toFit: mtu).map { Packet($0, packet.version) } ?? []
    }
}
