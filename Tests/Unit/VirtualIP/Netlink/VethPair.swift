import CLinux
import Glibc
import Namespaces
import Posix
import Testing
import VirtualIP

/// A veth pair with a `NetlinkVirtualIPProvider` on its near end and a packet socket on its far end.
final class VethPair {
    let changes: Mailbox<Void>
    let provider: NetlinkVirtualIPProvider
    private let farSocket: FileDescriptor

    init() throws {
        try Self.create()
        let changes = try Mailbox<Void>(capacity: 64)
        self.changes = changes
        let raw = socket(AF_PACKET, Int32(SOCK_DGRAM.rawValue), 0)
        guard raw >= 0 else { throw SystemError("packet socket") }
        farSocket = FileDescriptor(owning: raw)
        provider = try NetlinkVirtualIPProvider(interface: "near0", fallbackFence: .lease) { changes.post(()) }
    }

    /// Errors are ignored, because the pair is already gone if its far end was in a namespace that has been destroyed.
    deinit { _ = try? Program.run("ip", ["link", "delete", "near0"]) }

    static func create() throws {
        try ip("link", "add", "near0", "address", "02:00:00:00:00:01", "type", "veth", "peer", "name", "far0")
        try ip("link", "set", "near0", "up")
        try ip("link", "set", "far0", "up")
    }

    static func ip(_ arguments: String...) throws {
        let outcome = try Program.run("ip", arguments)
        #expect(outcome.succeeded, "ip \(arguments): \(outcome.output)")
    }

    static func addresses() throws -> String {
        try Program.run("ip", ["address", "show", "dev", "near0"]).output
    }

    /// Returns the addresses for which the kernel gate is open, in sorted order.
    static func openAddresses() throws -> [String] {
        try sets("alive4", "alive6").flatMap { $0.matches(of: /([0-9a-f.:]+) timeout/).map { String($0.output.1) } }
    }

    /// Returns the addresses that the kernel gate protects, whether open or closed, in sorted order.
    static func gatedAddresses() throws -> [String] {
        try sets("virtual4", "virtual6").flatMap { set in
            let elements = set.firstMatch(of: /elements = \{([^}]*)\}/)?.output.1 ?? ""
            return elements.matches(of: /[0-9a-f.:]+/).map { String($0.output) }
        }
    }

    private static func sets(_ names: String...) throws -> [String] {
        try names.map {
            try Program.run("nft", ["list", "set", "netdev", NftablesLeaseGate.tableName(for: "near0"), $0]).output
        }
    }

    /// Starts capturing packets of one Ethernet protocol on the far end.
    func listen(_ protocolNumber: Int32) throws {
        let result = Self.withFarAddress(protocolNumber) { bind(farSocket.raw, $0, $1) }
        guard result == 0 else { throw SystemError("bind") }
    }

    /// Sends a packet from the far end to the near end.
    func send(_ packet: [UInt8], _ protocolNumber: Int32) throws {
        let sent = Self.withFarAddress(protocolNumber, to: [2, 0, 0, 0, 0, 1]) {
            sendto(farSocket.raw, packet, packet.count, 0, $0, $1)
        }
        guard sent == packet.count else { throw SystemError("sendto") }
    }

    private static func withFarAddress<Result>(
        _ protocolNumber: Int32, to destinationMAC: [UInt8] = [], _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result
    ) -> Result {
        var address = sockaddr_ll()
        address.sll_family = UInt16(AF_PACKET)
        address.sll_protocol = UInt16(protocolNumber).bigEndian
        address.sll_ifindex = Int32(if_nametoindex("far0"))
        address.sll_halen = UInt8(destinationMAC.count)
        withUnsafeMutableBytes(of: &address.sll_addr) { $0.copyBytes(from: destinationMAC) }
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_ll>.size))
            }
        }
    }

    /// Waits for the next captured packet that satisfies `matches`.
    func receive(_ matches: ([UInt8]) -> Bool) throws -> [UInt8] {
        while true {
            try wait(farSocket.raw)
            var buffer = [UInt8](repeating: 0, count: 2048)
            let count = recv(farSocket.raw, &buffer, buffer.count, 0)
            guard count >= 0 else { throw SystemError("recv") }
            let packet = Array(buffer[..<count])
            if matches(packet) { return packet }
        }
    }

    /// Waits until the provider's monitor has reported a change that makes `condition` true.
    func waitForChange(_ condition: () -> Bool) throws {
        while !condition() {
            try wait(changes.descriptor)
            _ = changes.drain()
        }
    }

    private func wait(_ descriptor: Int32) throws {
        var pollFD = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        guard Glibc.poll(&pollFD, 1, 5_000) == 1 else { throw SystemError("wait", code: ETIMEDOUT) }
    }
}
