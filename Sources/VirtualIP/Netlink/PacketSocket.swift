import CLinux
import Glibc
import Posix

/// A non-blocking AF_PACKET socket on one interface, which sends and receives packets without their link-layer header
/// (packet(7)).
struct PacketSocket: ~Copyable, Sendable {
    private static let maxAddressBytes = 8

    private let descriptor: SlowClosingSocket
    private let interface: UInt32

    /// Opens the socket, which needs CAP_NET_RAW. It receives nothing until `startCapture` is called.
    init(interface: UInt32) throws(SystemError) {
        let flags = Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = socket(AF_PACKET, Int32(SOCK_DGRAM.rawValue) | flags, 0)
        guard raw >= 0 else { throw SystemError("open a packet socket") }
        let descriptor = SlowClosingSocket(owning: raw)
        try Self.bind(descriptor.raw, Self.address(on: interface, protocolNumber: 0, []))
        self.interface = interface
        self.descriptor = descriptor
    }

    var raw: Int32 { descriptor.raw }

    /// The interface's current MAC address, which bonds and bridges can change. Empty on a link that is not Ethernet
    /// and so has no neighbours.
    var macAddress: [UInt8] {
        var local = sockaddr_ll()
        var length = socklen_t(MemoryLayout<sockaddr_ll>.size)
        let result = withUnsafeMutablePointer(to: &local) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(raw, $0, &length) }
        }
        let isEthernet = result == 0 && Int32(local.sll_hatype) == ARPHRD_ETHER && local.sll_halen == 6
        return isEthernet ? Self.macAddress(of: local) : []
    }

    /// Starts receiving packets with the EtherType `protocolNumber`. Passing 0 stops the capture.
    borrowing func startCapture(_ protocolNumber: Int32) throws(SystemError) {
        try Self.bind(raw, Self.address(on: interface, protocolNumber: protocolNumber, []))
    }

    /// Attaches a classic BPF filter, which applies to the packets that arrive from now on.
    borrowing func attach(filter program: [sock_filter]) throws(SystemError) {
        try Socket.attachFilter(raw, program)
    }

    /// Sends a packet to the MAC address `destination`. `packetName` is used only in the error message.
    borrowing func send(
        _ packetName: String, _ packet: [UInt8], _ protocolNumber: Int32, to destination: [UInt8]
    ) throws(SystemError) {
        var address = Self.address(on: interface, protocolNumber: protocolNumber, destination)
        let sent = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                retryingOnInterrupt {
                    sendto(raw, packet, packet.count, 0, address, socklen_t(MemoryLayout<sockaddr_ll>.size))
                }
            }
        }
        guard sent == packet.count else { throw SystemError("send", packetName) }
    }

    /// Returns the next packet with its EtherType and sender, or nil if none is pending. The bytes are empty if the
    /// packet does not fit in `buffer`.
    borrowing func receive(
        into buffer: inout [UInt8]
    ) -> (bytes: [UInt8], protocolNumber: Int32, sender: [UInt8])? {
        var address = sockaddr_ll()
        var length = socklen_t(MemoryLayout<sockaddr_ll>.size)
        let count = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                retryingOnInterrupt { recvfrom(raw, &buffer, buffer.count, Int32(MSG_TRUNC), address, &length) }
            }
        }
        guard count >= 0 else { return nil }
        let bytes = count <= buffer.count ? Array(buffer[..<count]) : []
        return (bytes, Int32(UInt16(bigEndian: address.sll_protocol)), Self.macAddress(of: address))
    }

    private static func bind(_ raw: Int32, _ address: sockaddr_ll) throws(SystemError) {
        var address = address
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.bind(raw, $0, socklen_t(MemoryLayout<sockaddr_ll>.size))
            }
        }
        guard result == 0 else { throw SystemError("bind a packet socket") }
    }

    private static func address(
        on interface: UInt32, protocolNumber: Int32, _ destination: [UInt8]
    ) -> sockaddr_ll {
        var address = sockaddr_ll()
        address.sll_family = UInt16(AF_PACKET)
        address.sll_protocol = UInt16(protocolNumber).bigEndian
        address.sll_ifindex = Int32(interface)
        address.sll_halen = UInt8(destination.count)
        withUnsafeMutableBytes(of: &address.sll_addr) { $0.copyBytes(from: destination.prefix(maxAddressBytes)) }
        return address
    }

    static func macAddress(of address: sockaddr_ll) -> [UInt8] {
        withUnsafeBytes(of: address.sll_addr) { Array($0.prefix(min(Int(address.sll_halen), maxAddressBytes))) }
    }
}
