import CLinux
import Posix
import Testing
import VirtualIP

private let localMAC: [UInt8] = [2, 0, 0, 0, 0, 1]
private let nextHolder: [UInt8] = [2, 0, 0, 0, 0, 2]
private let client: [UInt8] = [2, 0, 0, 0, 0, 9]
private let ipv4 = IPAddress("10.0.0.100")!
private let ipv6 = IPAddress("fd00::100")!

@Suite struct PacketRelayBufferTests {
    private var buffer = HandoverPacketRelayBuffer(localMAC: localMAC, mtu: 1500)

    init() { buffer.addresses = [ipv4, ipv6] }

    private static func tcp(flags: UInt8) -> [UInt8] {
        [0xc0, 0, 0x1f, 0x90, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, flags, 0xfa, 0xf0, 0xaa, 0xaa, 0, 0]
    }

    private static func packet4(_ destination: IPAddress, flags: UInt8 = 0x02, fragment: UInt8 = 0) -> [UInt8] {
        let source = IPAddress("10.0.0.9")!.networkBytes
        let header: [UInt8] = [0x45, 0, 0, 40, 0, 1, fragment, 0, 64, 6, 0, 0]
        return header + source + destination.networkBytes + tcp(flags: flags)
    }

    private static func packet6(_ destination: IPAddress) -> [UInt8] {
        let source = IPAddress("fd00::9")!.networkBytes
        return [0x60, 0, 0, 0, 0, 20, 6, 64] + source + destination.networkBytes + tcp(flags: 0x02)
    }

    private mutating func receive(_ packet: [UInt8]) -> [HandoverPacketRelayBuffer.Forward] {
        buffer.handlePacket(packet, protocolNumber: ETH_P_IP, from: client)
    }

    private mutating func announce(_ address: IPAddress, by mac: [UInt8]) -> [HandoverPacketRelayBuffer.Forward] {
        guard address.isIPv4 else {
            let packet = NeighbourPacket.neighbourAdvertisement(address, mac: mac)
            return buffer.handlePacket(packet, protocolNumber: ETH_P_IPV6, from: mac)
        }
        let packet = NeighbourPacket.gratuitousARP(address, mac: mac)
        return buffer.handlePacket(packet, protocolNumber: ETH_P_ARP, from: mac)
    }

    @Test mutating func buffersUntilTheAnnouncementAndThenForwards() {
        let packet = Self.packet4(ipv4)
        #expect(receive(packet).isEmpty && receive(packet).isEmpty)
        #expect(announce(ipv4, by: localMAC).isEmpty)
        let forwarded = announce(ipv4, by: nextHolder)
        #expect(forwarded.count == 2 && forwarded.allSatisfy { $0.target == nextHolder })
        #expect(announce(ipv4, by: nextHolder).isEmpty)
        #expect(receive(packet).map(\.target) == [nextHolder])
    }

    /// Segments of open connections wait until the next holder has restored those connections. SYNs need not wait.
    @Test mutating func dataSegmentsWaitUntilConnectionsAreRestored() {
        buffer.scope = .everything
        buffer.awaitsConnections = true
        let (first, later) = (Self.packet4(ipv4), Self.packet4(ipv4, flags: 0x18))
        #expect(receive(first).isEmpty && receive(later).isEmpty)
        #expect(buffer.didRestoreConnections().isEmpty, "nobody has the address")
        buffer.awaitsConnections = true
        #expect(announce(ipv4, by: nextHolder).map { $0.packet.bytes[33] } == [0x02])
        #expect(receive(first).count == 1 && receive(later).isEmpty)
        #expect(buffer.didRestoreConnections().map { $0.packet.bytes[33] } == [0x18, 0x18])
        #expect(buffer.didRestoreConnections().isEmpty)
        #expect(receive(later).count == 1)
    }

    /// Only SYNs are delivered locally, because clients retransmit all other segments.
    @Test mutating func synsForAnAddressThatStaysAreDeliveredLocally() throws {
        buffer.scope = .everything
        _ = receive(Self.packet4(ipv4))
        _ = receive(Self.packet4(ipv4, flags: 0x18))
        _ = buffer.handlePacket(Self.packet6(ipv6), protocolNumber: ETH_P_IPV6, from: client)
        let delivered = buffer.takeForLocalDelivery([ipv4])
        #expect(delivered.map { $0.bytes[33] } == [0x02])
        let packet = try #require(delivered.first).bytes
        #expect(NeighbourPacket.internetChecksum(Array(packet[12..<20]) + [0, 6, 0, 20] + packet[20...]) == 0)
        #expect(announce(ipv4, by: nextHolder).isEmpty && announce(ipv6, by: nextHolder).count == 1)
        #expect(buffer.takeForLocalDelivery([ipv4]).isEmpty)
        _ = receive(Self.packet4(ipv4))
        #expect(
            buffer.takeForLocalDelivery([ipv4]).count == 1, "whoever had announced it does not get what comes later")
    }

    @Test mutating func recomputesChecksums() throws {
        _ = receive(Self.packet4(ipv4) + [0, 0, 0, 0, 0, 0])
        let packet = try #require(announce(ipv4, by: nextHolder).first).packet.bytes
        #expect(packet.count == 40, "the link's padding is not passed on")
        let pseudoHeader = Array(packet[12..<20]) + [0, 6, 0, 20]
        #expect(NeighbourPacket.internetChecksum(pseudoHeader + packet[20...]) == 0)
        #expect(Array(packet[..<20]) == Array(Self.packet4(ipv4)[..<20]))
    }

    @Test mutating func forwardsIPv6() throws {
        #expect(buffer.handlePacket(Self.packet6(ipv6), protocolNumber: ETH_P_IPV6, from: client).isEmpty)
        #expect(announce(ipv4, by: nextHolder).isEmpty)
        let forward = try #require(announce(ipv6, by: nextHolder).first)
        let packet = forward.packet.bytes
        #expect(forward.packet.version == .ipv6 && forward.target == nextHolder)
        let pseudoHeader = Array(packet[8..<40]) + [0, 20, 0, 6]
        #expect(NeighbourPacket.internetChecksum(pseudoHeader + packet[40...]) == 0)
    }

    @Test mutating func ignoresOtherPackets() {
        for packet in [
            Self.packet4(IPAddress("10.0.0.1")!), Self.packet4(ipv4, flags: 0x12), Self.packet4(ipv4, flags: 0x10),
            Self.packet4(ipv4, fragment: 0x20), Array(Self.packet4(ipv4).prefix(39)), [],
        ] { #expect(receive(packet).isEmpty) }
        #expect(announce(ipv4, by: nextHolder).isEmpty)
    }

    @Test mutating func bufferedPacketCountIsBounded() {
        for _ in 0...HandoverPacketRelayBuffer.Limit.maxPackets { _ = receive(Self.packet4(ipv4)) }
        #expect(announce(ipv4, by: nextHolder).count == HandoverPacketRelayBuffer.Limit.maxPackets)
    }

    /// Builds an IPv4 packet whose TCP header has 12 bytes of options, followed by `payload`.
    private static func data4(_ payload: [UInt8], flags: UInt8 = 0x19) -> [UInt8] {
        var segment = tcp(flags: flags) + [1, 1, 8, 10, 0, 0, 0, 7, 0, 0, 0, 9] + payload
        segment[12] = 0x80
        let total = 20 + segment.count
        let header: [UInt8] = [0x45, 0, UInt8(total >> 8), UInt8(total & 0xff), 0, 1, 0, 0, 64, 6, 0, 0]
        return header + IPAddress("10.0.0.9")!.networkBytes + ipv4.networkBytes + segment
    }

    @Test mutating func buffersAllSegmentsWhenScopeIsEverything() {
        buffer.scope = .everything
        for flags: UInt8 in [0x10, 0x18, 0x11, 0x02] { #expect(receive(Self.packet4(ipv4, flags: flags)).isEmpty) }
        #expect(receive(Self.packet4(IPAddress("10.0.0.1")!, flags: 0x10)).isEmpty)
        #expect(announce(ipv4, by: nextHolder).count == 4)
        #expect(receive(Self.packet4(ipv4, flags: 0x10)).count == 1)
    }

    /// A segment that the kernel coalesced is forwarded as several segments that fit the MTU and carry the same data.
    @Test mutating func oversizedSegmentsAreSplit() throws {
        buffer.scope = .everything
        let payload = (0..<10_001).map { UInt8(truncatingIfNeeded: $0 &* 31) }
        _ = receive(Self.data4(payload))
        let segments = announce(ipv4, by: nextHolder).map(\.packet.bytes)
        #expect(segments.count == 7)
        var sequence: UInt32 = 1
        var bytes: [UInt8] = []
        for (index, segment) in segments.enumerated() {
            #expect(segment.count <= 1500 && Int(segment[2]) << 8 | Int(segment[3]) == segment.count)
            #expect(segment[24..<28].reduce(0 as UInt32) { $0 << 8 | UInt32($1) } == sequence)
            #expect(segment[33] == (index == segments.count - 1 ? 0x19 : 0x10), "only the last one ends the connection")
            #expect(Array(segment[40..<52]) == [1, 1, 8, 10, 0, 0, 0, 7, 0, 0, 0, 9])
            #expect(NeighbourPacket.internetChecksum(Array(segment[..<20])) == 0)
            let length = segment.count - 20
            let pseudoHeader = Array(segment[12..<20]) + [0, 6, UInt8(length >> 8), UInt8(length & 0xff)]
            let padding: [UInt8] = length % 2 == 0 ? [] : [0]
            #expect(NeighbourPacket.internetChecksum(pseudoHeader + segment[20...] + padding) == 0)
            bytes += segment[52...]
            sequence += UInt32(segment.count - 52)
        }
        #expect(bytes == payload)
    }

    @Test mutating func bufferedBytesAreBounded() {
        buffer.scope = .everything
        let payload = 60_000
        for _ in 0..<HandoverPacketRelayBuffer.Limit.maxBytes / payload + 10 {
            _ = receive(Self.data4([UInt8](repeating: 1, count: payload)))
        }
        let bufferedBytes = announce(ipv4, by: nextHolder).reduce(0) { $0 + $1.packet.bytes.count - 52 }
        #expect(bufferedBytes / payload == HandoverPacketRelayBuffer.Limit.maxBytes / (payload + 52))
    }

    @Test mutating func corruptedPacketsDoNotCrash() {
        buffer.scope = .everything
        var generator = SystemRandomNumberGenerator()
        for _ in 0..<20_000 {
            var packet = Bool.random() ? Self.packet4(ipv4) : Self.packet6(ipv6)
            for _ in 0..<3 { packet[Int.random(in: 0..<packet.count, using: &generator)] = .random(in: 0...255) }
            packet.removeLast(.random(in: 0...packet.count))
            for number in [ETH_P_IP, ETH_P_IPV6, ETH_P_ARP] {
                _ = buffer.handlePacket(packet, protocolNumber: number, from: client)
            }
        }
    }
}
