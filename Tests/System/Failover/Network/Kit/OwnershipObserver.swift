import CLinux
import Glibc
import Posix
import Synchronization
import Testing

/// Sends ARP requests or neighbour solicitations for an address from the client's machine, a few hundred times a
/// second. Every machine that would accept the client's packets replies. Replies from two machines to the same query
/// prove that the address had two owners at once, however late the replies arrive.
final class OwnershipObserver: Sendable {
    typealias HardwareAddress = NeighbourQuery.HardwareAddress

    struct Violation: Hashable, Sendable {
        var owners: Set<HardwareAddress>
    }

    private struct Observations {
        var violations: [Violation] = []
        var replyCount = 0
        var currentOwner: HardwareAddress?
        var lastReplyAt: Instant?
        var longestSilence = Nanoseconds.zero
    }

    private static let intervalMilliseconds: Int32 = 2

    private let observations: Lock<Observations>
    private let isStopping = Atomic(false)
    private let thread = Lock<Posix.Thread?>(nil)

    init(interface: String, address: String) throws {
        observations = Lock(Observations())
        let target = try #require(IPAddress(address))
        let raw = socket(AF_PACKET, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue), 0)
        try #require(raw >= 0)
        let socket = FileDescriptor(owning: raw)
        var link = sockaddr_ll()
        link.sll_family = UInt16(AF_PACKET)
        link.sll_protocol = NeighbourQuery.etherType(target).bigEndian
        link.sll_ifindex = Int32(if_nametoindex(interface))
        var length = socklen_t(MemoryLayout<sockaddr_ll>.size)
        let result = withUnsafeMutablePointer(to: &link) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(raw, $0, length) == 0 ? getsockname(raw, $0, &length) : -1
            }
        }
        try #require(result == 0)
        let mac = withUnsafeBytes(of: link.sll_addr) { Array($0.prefix(6)) }
        let descriptor = socket.take()
        let bound = link
        let started = try Posix.Thread(name: "observer") { [self] in
            watch(FileDescriptor(owning: descriptor), bound, NeighbourQuery(target: target, senderMAC: mac))
        }
        thread.withLock { $0 = started }
    }

    /// The MAC address of the machine that replied last.
    var currentOwner: HardwareAddress? { observations.withLock { $0.currentOwner } }
    /// The number of replies received so far.
    var replyCount: Int { observations.withLock { $0.replyCount } }
    var violations: [Violation] { observations.withLock { $0.violations } }

    /// Returns the longest gap between two replies since the last call.
    func takeLongestSilence() -> Nanoseconds {
        observations.withLock { observations in
            defer { observations.longestSilence = .zero }
            return observations.longestSilence
        }
    }

    func stop() {
        isStopping.store(true, ordering: .releasing)
        thread.withLock { $0.take() }?.join()
    }

    private func watch(_ socket: consuming FileDescriptor, _ link: sockaddr_ll, _ query: NeighbourQuery) {
        var mark = 0
        var responders = [Set<HardwareAddress>](repeating: [], count: NeighbourQuery.markCount)
        while !isStopping.load(ordering: .acquiring) {
            mark = (mark + 1) % NeighbourQuery.markCount
            responders[mark] = []
            Self.send(query.packet(mark), to: query.destination, socket.raw, link)
            _ = poll(nil, 0, Self.intervalMilliseconds)
            while let packet = Self.receive(socket.raw) {
                if let (owner, mark) = query.parseReply(packet) { record(owner, &responders[mark]) }
            }
        }
    }

    private func record(_ owner: HardwareAddress, _ responders: inout Set<HardwareAddress>) {
        responders.insert(owner)
        let owners = responders
        observations.withLock { observations in
            let now = Instant.now()
            if let last = observations.lastReplyAt {
                observations.longestSilence = max(observations.longestSilence, now - last)
            }
            observations.lastReplyAt = now
            observations.replyCount += 1
            observations.currentOwner = owner
            if owners.count > 1 { observations.violations.append(Violation(owners: owners)) }
        }
    }

    private static func send(_ packet: [UInt8], to destination: HardwareAddress, _ raw: Int32, _ link: sockaddr_ll) {
        var address = link
        address.sll_halen = 6
        withUnsafeMutableBytes(of: &address.sll_addr) { $0.copyBytes(from: destination) }
        _ = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(raw, packet, packet.count, 0, $0, socklen_t(MemoryLayout<sockaddr_ll>.size))
            }
        }
    }

    /// Returns the next queued packet, or nil if there is none.
    private static func receive(_ raw: Int32) -> [UInt8]? {
        var packet = [UInt8](repeating: 0, count: 256)
        let count = recv(raw, &packet, packet.count, 0)
        return count < 0 ? nil : Array(packet[..<min(count, packet.count)])
    }
}
