import CLinux
import Glibc
import Posix
import Synchronization

/// Packet sockets that are open only while they are in use, because each one costs time for every packet and delays
/// the exit of a killed gateway.
final class PacketCaptures {
    private final class Capture: Sendable {
        let socket: PacketSocket
        init(interface: UInt32) throws(SystemError) { socket = try PacketSocket(interface: interface) }
    }

    private let includesOutgoing: Bool
    private var captures: [UInt32: Capture] = [:]
    private var buffer = [UInt8](repeating: 0, count: 64 << 10)

    init(includesOutgoing: Bool = false) { self.includesOutgoing = includesOutgoing }

    var descriptors: [Int32] { captures.values.map { $0.socket.raw } }

    /// Starts capturing the packets that `filter` accepts, or changes the filter.
    func capture(on interface: UInt32, filter: [sock_filter]) throws(SystemError) {
        if let capture = captures[interface] { return try capture.socket.attach(filter: filter) }
        let capture = try Capture(interface: interface)
        try? Socket.enlarge(capture.socket.raw, .receiving, toHold: HandoverPacketRelayBuffer.Limit.maxBytes)
        try? Socket.set(capture.socket.raw, SOL_PACKET, PACKET_IGNORE_OUTGOING, includesOutgoing ? 0 : 1)
        try capture.socket.attach(filter: filter)
        try capture.socket.startCapture(ETH_P_ALL)
        captures[interface] = capture
    }

    /// Returns the captured TCP packets, but no more than the socket's buffer could hold at once.
    func takePackets() -> [(segment: TCPPacket, bytes: [UInt8])] {
        var packets: [(segment: TCPPacket, bytes: [UInt8])] = []
        for capture in captures.values {
            for _ in 0..<HandoverPacketRelayBuffer.Limit.maxPackets * 4 {
                guard let (bytes, protocolNumber, _) = capture.socket.receive(into: &buffer) else { break }
                guard protocolNumber == ETH_P_IP || protocolNumber == ETH_P_IPV6,
                    let segment = TCPPacket(.init(bytes, protocolNumber == ETH_P_IP ? .ipv4 : .ipv6))
                else { continue }
                packets.append((segment, bytes))
            }
        }
        return packets
    }

    /// Sends a packet with valid checksums. An error is ignored like the loss of the packet.
    func send(_ packet: TCPPacket, on interface: UInt32, to mac: EthernetAddress) {
        if captures[interface] == nil { try? capture(on: interface, filter: Self.nothing) }
        guard let capture = captures[interface] else { return }
        for bytes in packet.resegment(toFit: HandoverPacketRelay.mtu(capture.socket.raw, interface)) {
            try? capture.socket.send(
                "a packet", bytes, packet.destination.isIPv4 ? ETH_P_IP : ETH_P_IPV6, to: mac.bytes)
        }
    }

    /// Closing a packet socket takes tens of milliseconds, so another thread does it.
    func close() {
        if captures.isEmpty { return }
        let closing = Lock(Array(captures.values))
        captures = [:]
        try? Posix.Thread(name: "close", stackBytes: 128 << 10) { closing.withLock { $0 = [] } }.detach()
    }

    /// Accepts the outgoing SYNs and SYN-ACKs, which have no IP options.
    static let outgoingHandshakes = [
        sock_filter(BPF_LD | BPF_W | BPF_ABS, UInt32(bitPattern: SKF_AD_OFF + SKF_AD_PKTTYPE)),
        sock_filter(BPF_JMP | BPF_JEQ, UInt32(PACKET_OUTGOING), no: 7),
        sock_filter(BPF_LD | BPF_H | BPF_ABS, UInt32(bitPattern: SKF_AD_OFF + SKF_AD_PROTOCOL)),
        sock_filter(BPF_JMP | BPF_JEQ, UInt32(ETH_P_IP), no: 2),
        sock_filter(BPF_LD | BPF_B | BPF_ABS, 33), sock_filter(BPF_JMP | BPF_JA, 1),
        sock_filter(BPF_LD | BPF_B | BPF_ABS, 53), sock_filter(BPF_JMP | BPF_JSET, 0x02, no: 1),
        sock_filter(BPF_RET, 0xffff), sock_filter(BPF_RET, 0),
    ]

    static let nothing = [sock_filter(BPF_RET, 0)]
}

/// The test frame of a path. Like a forwarded frame, it has a stranger's source address and a virtual destination. It is
/// an RST, so that no kernel replies.
enum PathProbe {
    private static let sequence: UInt32 = 0x6777_7072
    /// These addresses are reserved for tests of networks (RFC 2544, RFC 5180).
    private static let sources = (v4: IPAddress(v4: 0xc612_0001), v6: IPAddress(high: 0x2001_0002_0000_0000, low: 1))
    private static let discardPort: UInt16 = 9

    /// Accepts the packets with the probes' sequence number after an IPv4 or IPv6 header.
    static var filter: [sock_filter] {
        [24, 44].flatMap { (offset: UInt32) in
            [
                sock_filter(BPF_LD | BPF_W | BPF_ABS, offset), sock_filter(BPF_JMP | BPF_JEQ, sequence, no: 1),
                sock_filter(BPF_RET, 128),
            ]
        } + PacketCaptures.nothing
    }

    static func packet(nonce: UInt32, to address: IPAddress) -> TCPPacket? {
        let source = address.isIPv4 ? sources.v4 : sources.v6
        let segment = TCPSegmentHeader(
            from: discardPort, to: discardPort, sequence: sequence, acknowledgement: nonce, flags: .reset, window: 0
        ).encoded(from: source, to: address)
        let addresses = source.networkBytes + address.networkBytes
        guard address.isIPv4 else {
            return TCPPacket(.init([0x60, 0, 0, 0, 0, UInt8(segment.count), 6, 64] + addresses + segment, .ipv6))
        }
        var header: [UInt8] = [0x45, 0, 0, UInt8(20 + segment.count), 0, 0, 0x40, 0, 64, 6, 0, 0] + addresses
        let checksum = NeighbourPacket.internetChecksum(header)
        (header[10], header[11]) = (UInt8(checksum >> 8), UInt8(checksum & 0xff))
        return TCPPacket(.init(header + segment, .ipv4))
    }

    static func nonce(of packet: [UInt8], to address: IPAddress) -> UInt32? {
        let segment = packet.dropFirst(address.isIPv4 ? 20 : 40)
        return TCPSegmentHeader(parsing: segment, total: segment.count)?.acknowledgement
    }
}

extension sock_filter {
    /// `yes` and `no` are the numbers of instructions that a conditional jump skips.
    init(_ code: Int32, _ value: UInt32, yes: UInt8 = 0, no: UInt8 = 0) {
        self.init(code: UInt16(code), jt: yes, jf: no, k: value)
    }
}
