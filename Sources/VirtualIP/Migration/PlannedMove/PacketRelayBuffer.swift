import CLinux
import Posix

/// Buffers the TCP segments that arrive for addresses that this machine is releasing, and forwards them once a
/// neighbour announces the address. A lost SYN would cost its client a second, and a lost request 200 ms.
///
/// This is a pure state machine that does no I/O.
package struct PacketRelayBuffer: Sendable {
    package typealias MACAddress = [UInt8]

    package enum Scope: Sendable {
        /// Only SYNs are buffered.
        case newConnections
        /// All segments are buffered, because the next holder resumes the open connections.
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
        case four, six
    }

    package struct Forward: Sendable {
        package var packet: Packet
        package var target: MACAddress
    }

    /// The capacity of the relay buffer. Packets that exceed it are dropped.
    package enum Limit {
        package static let packets = 4096
        package static let bytes = 8 << 20
    }

    private struct BufferedPacket: Equatable, Sendable {
        var address: IPAddress
        var packet: Packet
        var asksForConnection: Bool
    }

    package var addresses: Set<IPAddress> = []
    package var scope = Scope.newConnections
    /// Whether segments of established connections stay buffered because the next holder has not restored the
    /// connections yet.
    package var awaitsConnections = false
    private let own: MACAddress
    private let packetBytes: Int
    private var held: [BufferedPacket] = []
    private var heldBytes = 0
    /// The MAC address of the machine that announced each address.
    private var nextHolders: [IPAddress: MACAddress] = [:]

    /// Creates an empty buffer. Announcements from `localMAC` are this machine's own and are ignored.
    package init(own: MACAddress, packetBytes: Int) {
        self.own = own
        self.packetBytes = packetBytes
    }

    /// Handles a packet from the MAC address `sender`, and returns the packets to forward now.
    package mutating func take(_ bytes: [UInt8], protocolNumber: Int32, from sender: MACAddress) -> [Forward] {
        switch protocolNumber {
        case ETH_P_IP: return takeSegment(Packet(bytes, .four))
        case ETH_P_IPV6:
            if let address = NeighbourPacket.advertised(bytes) { return announced(address, by: sender) }
            return takeSegment(Packet(bytes, .six))
        case ETH_P_ARP:
            guard let address = NeighbourPacket.arpSender(bytes) else { return [] }
            return announced(address, by: sender)
        default: return []
        }
    }

    private mutating func takeSegment(_ packet: Packet) -> [Forward] {
        guard let segment = TCPPacket(packet), addresses.contains(segment.destination) else { return [] }
        switch scope {
        case .newConnections: if !segment.asksForConnection { return [] }
        case .everything: break
        }
        let waits = awaitsConnections && !segment.asksForConnection
        if !waits, let nextHolder = nextHolders[segment.destination] { return forwards(packet, to: nextHolder) }
        guard held.count < Limit.packets, heldBytes + packet.bytes.count <= Limit.bytes else { return [] }
        held.append(
            BufferedPacket(address: segment.destination, packet: packet, asksForConnection: segment.asksForConnection))
        heldBytes += packet.bytes.count
        return []
    }

    private mutating func announced(_ address: IPAddress, by sender: MACAddress) -> [Forward] {
        guard sender != own, addresses.contains(address) else { return [] }
        nextHolders[address] = sender
        return passOn { $0.address == address }
    }

    /// Records that the next holder has restored the open connections, and returns the packets to forward now.
    package mutating func connectionsAreThere() -> [Forward] {
        awaitsConnections = false
        return passOn { _ in true }
    }

    /// Returns the buffered SYNs, with valid checksums, for addresses that this machine keeps after all. Their other
    /// packets are dropped, and the clients retransmit them.
    package mutating func letIn(_ addresses: Set<IPAddress>) -> [Packet] {
        let returning = held.filter { addresses.contains($0.address) }
        held.removeAll { addresses.contains($0.address) }
        heldBytes = held.reduce(0) { $0 + $1.packet.bytes.count }
        for address in addresses { nextHolders[address] = nil }
        return returning.filter(\.asksForConnection).flatMap { pieces($0.packet) }
    }

    /// Removes and returns the selected packets that may be forwarded now and whose next holder is known.
    private mutating func passOn(_ isMeant: @escaping (BufferedPacket) -> Bool) -> [Forward] {
        let isDue = { [nextHolders, awaitsConnections] (held: BufferedPacket) in
            isMeant(held) && nextHolders[held.address] != nil && (held.asksForConnection || !awaitsConnections)
        }
        let due = held.filter(isDue)
        held.removeAll(where: isDue)
        heldBytes = held.reduce(0) { $0 + $1.packet.bytes.count }
        return due.flatMap { held in nextHolders[held.address].map { forwards(held.packet, to: $0) } ?? [] }
    }

    private func forwards(_ packet: Packet, to nextHolder: MACAddress) -> [Forward] {
        pieces(packet).map { Forward(packet: $0, target: nextHolder) }
    }

    private func pieces(_ packet: Packet) -> [Packet] {
        TCPPacket(packet)?.pieces(ofAtMost: packetBytes).map { Packet($0, packet.version) } ?? []
    }
}
