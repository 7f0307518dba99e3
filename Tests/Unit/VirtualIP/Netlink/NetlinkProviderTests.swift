import CLinux
import Glibc
import Namespaces
import Posix
import Raft
import Testing
import VirtualIP
import Waiting

private let ipv4 = IPAddress("10.9.8.7")!
private let ipv6 = IPAddress("fd00:9::7")!
private var later: Instant { .now() + .seconds(60) }

@Suite(.enabled(if: Namespace.unavailableReason == nil, Comment(rawValue: Namespace.unavailableReason ?? "")))
struct NetlinkProviderTests {
    @Test(arguments: [("NetlinkAsRoot", Namespace.Privilege.root), ("NetlinkUnprivileged", .none)])
    fileprivate func inANamespace(suite: String, _ privilege: Namespace.Privilege) throws {
        try Namespace.run(filter: suite, privilege)
    }
}

/// Runs as root in a network namespace. `NetlinkProviderTests` starts it.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetlinkProviderTests"))
struct NetlinkAsRoot {
    @Test func claimAndReleaseIPv4() throws {
        let veth = try VethPair()
        try veth.provider.claim(ipv4, until: later)
        #expect(try VethPair.addresses().contains("10.9.8.7/32"))
        try veth.provider.claim(ipv4, until: later)
        try veth.provider.release(ipv4)
        #expect(try !VethPair.addresses().contains("10.9.8.7"))
        try veth.provider.release(ipv4)
    }

    @Test func ipv6IsUsableAtOnceAndNeverASource() throws {
        let veth = try VethPair()
        try veth.provider.claim(ipv6, until: later)
        _ = try Socket.listen(on: SocketAddress(ip: ipv6, port: 0))
        #expect(try VethPair.addresses().contains("fd00:9::7/128 scope global nodad deprecated"))
        try veth.provider.release(ipv6)
        #expect(try !VethPair.addresses().contains("fd00:9::7"))
    }

    /// The kernel adds the route by itself a little later, so a single attempt would often pass without the wait.
    @Test func ipv6ReceivesPacketsOnceClaimed() throws {
        let veth = try VethPair()
        var netlink = try NetlinkSocket()
        let interface = if_nametoindex("near0")
        for _ in 0..<30 {
            try veth.provider.claim(ipv6, until: later)
            let isLocal = try netlink.isLocal(ipv6, interface: interface)
            try veth.provider.release(ipv6)
            let remainsLocal = try netlink.isLocal(ipv6, interface: interface)
            #expect(isLocal && !remainsLocal)
        }
    }

    @Test func announcementsReachTheOtherEnd() throws {
        let veth = try VethPair()
        try veth.listen(ETH_P_ARP)
        try veth.provider.announce(ipv4)
        let arp = try veth.receive { $0.count >= 28 && Array($0[14..<18]) == ipv4.networkBytes }
        #expect(Array(arp[24..<28]) == ipv4.networkBytes)
        try veth.listen(ETH_P_IPV6)
        try veth.provider.announce(ipv6)
        let advertisement = try veth.receive { $0.count == 72 && $0[40] == 136 }
        #expect(Array(advertisement[48..<64]) == ipv6.networkBytes)
    }

    @Test func addressOfAKilledProcessIsRemoved() throws {
        let veth = try VethPair()
        try VethPair.ip("address", "add", "10.9.8.7/32", "dev", "near0", "valid_lft", "3", "preferred_lft", "3")
        let manager = VirtualIPClaimDriver(provider: veth.provider)
        manager.configure(addresses: [ipv4], ports: [80])
        #expect(try !VethPair.addresses().contains("10.9.8.7"))
    }

    /// A host address that is configured as a virtual address by mistake is neither removed nor gated.
    @Test(arguments: ["10.9.8.7/24", "10.9.8.7/32"])
    func hostAddressIsLeftAlone(address: String) throws {
        let veth = try VethPair()
        let manager = VirtualIPClaimDriver(provider: veth.provider)
        manager.configure(addresses: [ipv4, ipv6], ports: [80])
        #expect(try VethPair.gatedAddresses() == ["10.9.8.7", "fd00:9::7"])
        try VethPair.ip("address", "add", address, "dev", "near0")
        try veth.waitForChange {
            _ = manager.turn(now: .now(), lease: nil)
            return (try? VethPair.gatedAddresses()) == ["fd00:9::7"]
        }
        manager.configure(addresses: [ipv6, ipv4], ports: [80])
        #expect(try VethPair.addresses().contains(address))
        let lease = LeaderLease(term: Term(3), validUntil: later, claimableFrom: .zero)
        #expect(manager.turn(now: .now(), lease: lease).resignation == nil)
        #expect(manager.held == [ipv6] && manager.refused == [ipv4])
        _ = manager.turn(now: .now(), lease: nil)
        #expect(try VethPair.addresses().contains(address))
    }

    @Test func externallyRemovedAddressIsReportedAsLost() throws {
        let veth = try VethPair()
        try veth.provider.claim(ipv4, until: later)
        #expect(veth.provider.lostAddresses(among: [ipv4]) == [])
        try VethPair.ip("address", "delete", "10.9.8.7/32", "dev", "near0")
        try veth.waitForChange { veth.provider.lostAddresses(among: [ipv4]) == [ipv4] }
    }

    @Test func releasingOneAddressReportsNoLoss() throws {
        let veth = try VethPair()
        try veth.provider.claim(ipv6, until: later)
        try veth.provider.claim(ipv4, until: later)
        try veth.provider.release(ipv4)
        try veth.waitForChange { true }
        #expect(veth.provider.lostAddresses(among: [ipv6]) == [])
    }

    @Test func carrierIsWatched() throws {
        let veth = try VethPair()
        #expect(veth.provider.hasCarrier)
        try VethPair.ip("link", "set", "far0", "down")
        try veth.waitForChange { !veth.provider.hasCarrier }
        try VethPair.ip("link", "set", "far0", "up")
        try veth.waitForChange { veth.provider.hasCarrier }
    }

    /// A node without a lease for the address does not even answer ARP requests or neighbour solicitations for it.
    @Test func theKernelGateOpensForTheLeaseAndClosesByItself() throws {
        let veth = try VethPair()
        #expect(veth.provider.fence == .kernel)
        veth.provider.configure(addresses: [ipv4, ipv6], ports: [])
        #expect(try VethPair.openAddresses() == [])
        try veth.provider.claim(ipv4, until: .now() + .milliseconds(200))
        try veth.provider.claim(ipv6, until: later)
        while try VethPair.openAddresses() != ["fd00:9::7"] {}
        #expect(try becomesTrue { try veth.provider.extend([ipv4, ipv6], until: later) })
        #expect(try VethPair.openAddresses() == ["10.9.8.7", "fd00:9::7"])
        try veth.provider.release(ipv4)
        #expect(try VethPair.openAddresses() == ["fd00:9::7"])
    }

    /// Programs on a node reach the address through the kernel's neighbour cache, like any other client.
    @Test func aClosedGateLetsTheKernelLearnOfANewHolder() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try VethPair.ip("address", "add", "10.9.8.1/24", "dev", "near0")
        try VethPair.ip("neighbour", "add", "10.9.8.7", "lladdr", "02:00:00:00:00:08", "nud", "stale", "dev", "near0")
        try veth.listen(ETH_P_ARP)
        /// The reply to a probe for the machine's own address shows that the kernel has seen the earlier packets.
        func firstAnsweredAddress(after packets: [UInt8]...) throws -> [UInt8] {
            let last = NeighbourPacket.arpProbe(IPAddress("10.9.8.1")!, mac: [2, 0, 0, 0, 0, 9])
            for packet in packets + [last] { try veth.send(packet, ETH_P_ARP) }
            return Array(try veth.receive { $0.count >= 28 && $0[7] == 2 }[14..<18])
        }
        let announcement = NeighbourPacket.gratuitousARP(ipv4, mac: [2, 0, 0, 0, 0, 9])
        #expect(try firstAnsweredAddress(after: announcement) == [10, 9, 8, 1])
        #expect(try Program.run("ip", ["neighbour", "show", "10.9.8.7"]).output.contains("02:00:00:00:00:09"))
        // A hung holder still has the address.
        try VethPair.ip("address", "add", "10.9.8.7/32", "dev", "near0")
        let probe = NeighbourPacket.arpProbe(ipv4, mac: [2, 0, 0, 0, 0, 9])
        #expect(try firstAnsweredAddress(after: announcement, probe) == [10, 9, 8, 1])
    }

    /// The link keeps packets in order, so the first one to arrive shows that the gate dropped the earlier ones.
    /// The addresses are its own, because the reset filter of another test outlives that test.
    @Test(arguments: [(IPAddress("10.9.8.17")!, "10.9.8.9"), (IPAddress("fd00:9::17")!, "fd00:9::9")])
    func onlyTheResetsOfAKilledGatewayPassTheClosedGate(address: IPAddress, client: String) throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [address], ports: [])
        try veth.provider.claim(address, until: later)
        try VethPair.ip("route", "add", client, "dev", "near0")
        try VethPair.ip("neighbour", "add", client, "lladdr", "02:00:00:00:00:09", "dev", "near0")
        try veth.listen(address.isIPv4 ? ETH_P_IP : ETH_P_IPV6)
        let sender = FileDescriptor(
            owning: socket(address.isIPv4 ? AF_INET : AF_INET6, Int32(SOCK_RAW.rawValue), Int32(IPPROTO_TCP)))
        let descriptor = sender.raw
        try #require(SocketAddress(ip: address, port: 0).withSockaddr { bind(descriptor, $0, $1) } == 0)
        try #require(SocketAddress(ip: IPAddress(client)!, port: 0).withSockaddr { connect(descriptor, $0, $1) } == 0)
        func sendSegment(_ flags: TCPSegmentHeader.Flags) {
            let segment = [UInt8](repeating: 0, count: 12) + [0x50, flags.rawValue, 0, 0, 0, 0, 0, 0]
            _ = send(descriptor, segment, segment.count, 0)
        }
        #expect(veth.provider.closeGate(for: [address]))
        sendSegment(.reset)
        #expect(try becomesTrue { try veth.provider.extend([address], until: later) })
        #expect(veth.provider.closeGate(for: [address], passingResets: true))
        sendSegment([.fin, .acknowledgement])
        sendSegment([.reset, .acknowledgement])
        let (protocolOffset, flagsOffset) = address.isIPv4 ? (9, 33) : (6, 53)
        let first = try veth.receive { $0.count > flagsOffset && $0[protocolOffset] == IPPROTO_TCP }
        #expect(TCPSegmentHeader.Flags(rawValue: first[flagsOffset]) == [.reset, .acknowledgement])
        withExtendedLifetime(sender) {}
    }

    /// A timeout that the kernel could only enforce late leaves the gate closed, until the next extension opens it.
    @Test func nearlyExpiredLeaseDoesNotOpenTheGate() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        #expect(try !veth.provider.extend([ipv4], until: .now() + .microseconds(500)))
        #expect(try VethPair.openAddresses() == [])
        #expect(try becomesTrue { try veth.provider.extend([ipv4], until: later) })
        #expect(try VethPair.openAddresses() == ["10.9.8.7"])
    }

    /// The test sends its SYN only once, so a response proves that the SYN was buffered.
    @Test func blockedSYNIsDeliveredAfterUnblocking() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        try VethPair.ip("link", "set", "lo", "up")
        try VethPair.ip("route", "add", "10.9.8.0/24", "dev", "near0")
        try VethPair.ip("neighbour", "add", "10.9.8.9", "lladdr", "02:00:00:00:00:09", "dev", "near0")
        let listener = try Socket.listen(on: SocketAddress(ip: ipv4, port: 8080))
        try veth.listen(ETH_P_IP)
        try veth.provider.blockIngress(.newConnections, for: [ipv4])
        try veth.send(Self.synPacket, ETH_P_IP)
        try veth.provider.blockIngress(.nothing, for: [])
        let response = try veth.receive { $0.count >= 40 && $0[9] == 6 && Array($0[12..<16]) == ipv4.networkBytes }
        #expect(response[33] == 0x12, "SYN and ACK")
        withExtendedLifetime(listener) {}
    }

    /// A TCP SYN from 10.9.8.9:49152 to 10.9.8.7:8080.
    private static var synPacket: [UInt8] {
        var packet: [UInt8] = [0x45, 0, 0, 40, 0, 1, 0, 0, 64, 6, 0, 0, 10, 9, 8, 9] + ipv4.networkBytes
        var segment: [UInt8] = [0xc0, 0, 0x1f, 0x90, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, 0x02, 0xfa, 0xf0, 0, 0, 0, 0]
        let pseudoHeader = packet[12..<20] + [0, 6, 0, 20]
        let ipChecksum = NeighbourPacket.internetChecksum(packet)
        let tcpChecksum = NeighbourPacket.internetChecksum(pseudoHeader + segment)
        (packet[10], packet[11]) = (UInt8(ipChecksum >> 8), UInt8(ipChecksum & 0xff))
        (segment[16], segment[17]) = (UInt8(tcpChecksum >> 8), UInt8(tcpChecksum & 0xff))
        return packet + segment
    }

    @Test func externallyRemovedGateIsRestored() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        #expect(try Program.run("nft", ["flush", "ruleset"]).succeeded)
        #expect(try becomesTrue { try veth.provider.extend([ipv4], until: later) })
        #expect(try VethPair.openAddresses() == ["10.9.8.7"])
    }

    @Test func aGateOutlivesItsProcessAndIsTakenOver() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        let successor = try NetlinkVirtualIPProvider(interface: "near0", fallbackFence: .lease) {}
        #expect(try VethPair.openAddresses() == [], "closed, although the address is still there")
        #expect(try Program.run("nft", ["list", "ruleset"]).output.contains("elements = { 10.9.8.7 }"))
        withExtendedLifetime(successor) {}
    }

    @Test func aLeftoverAddressStaysGatedByAProcessThatDoesNotKnowIt() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        do {
            let successor = try NetlinkVirtualIPProvider(interface: "near0", fallbackFence: .lease) {}
            successor.configure(addresses: [], ports: [])
        }
        #expect(try VethPair.gatedAddresses() == ["10.9.8.7"])
        withExtendedLifetime(veth) {}
    }

    @Test(arguments: [ipv4, ipv6]) func aReleaseResetsClientsOnThisMachine(address: IPAddress) throws {
        let veth = try VethPair()
        try VethPair.ip("link", "set", "lo", "up")
        try veth.provider.claim(address, until: later)
        let listener = try Socket.listen(on: SocketAddress(ip: address, port: 0))
        let client = try Socket.startConnecting(to: #require(Socket.localAddress(of: listener.raw)))
        Poll.wait(for: listener.raw, until: later)
        try veth.provider.release(address)
        Poll.wait(for: client.raw, until: later)
        let error = Socket.pendingError(client.raw)
        #expect(error == ECONNABORTED || error == ECONNRESET)
        withExtendedLifetime(veth) {}
    }

    /// An address that is not renewed expires after a few seconds, even if no process is left to remove it.
    @Test func anAddressHasALifetime() throws {
        let veth = try VethPair()
        try veth.provider.claim(ipv4, until: later)
        #expect(try VethPair.addresses().contains(/10\.9\.8\.7\/32[^\n]*\n *valid_lft [123]sec/))
    }

    @Test func missingInterfaceIsExplained() {
        let error = #expect(throws: VirtualIPError.self) {
            try NetlinkVirtualIPProvider(interface: "nope0", fallbackFence: .lease) {}
        }
        #expect(error?.message == "there is no interface nope0")
    }
}

/// Runs without any capabilities. `NetlinkProviderTests` starts it.
@Suite(.enabled(if: Namespace.isInside(.none), "runs inside NetlinkProviderTests"))
struct NetlinkUnprivileged {
    @Test func errorNamesTheMissingCapabilities() {
        let error = #expect(throws: VirtualIPError.self) {
            try NetlinkVirtualIPProvider(interface: "lo", fallbackFence: .lease) {}
        }
        #expect(error?.message == "cannot manage addresses of lo: remove address 192.0.2.1: Operation not permitted")
        #expect(error?.hint.contains("CAP_NET_ADMIN and CAP_NET_RAW") == true)
    }
}
