import CLinux
import Glibc
import Namespaces
import Posix
import Raft
import Testing
import VirtualIP

private let four = IPAddress("10.9.8.7")!
private let six = IPAddress("fd00:9::7")!
private var later: Instant { .now() + .seconds(60) }

@Suite(.enabled(if: Namespace.obstacle == nil, Comment(rawValue: Namespace.obstacle ?? "")))
struct NetlinkProviderTests {
    @Test(arguments: [("NetlinkAsRoot", Namespace.Privilege.root), ("NetlinkUnprivileged", .none)])
    fileprivate func inANamespace(suite: String, _ privilege: Namespace.Privilege) throws {
        let outcome = try Namespace.run(filter: suite, privilege)
        #expect(outcome.succeeded && outcome.output.contains(/Test run with [1-9]/), "\(outcome.output)")
    }
}

/// Runs as root in a network namespace. `NetlinkProviderTests` starts it.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetlinkProviderTests"))
struct NetlinkAsRoot {
    @Test func claimAndReleaseIPv4() throws {
        let cable = try VethPair()
        try cable.provider.claim(four, until: later)
        #expect(try VethPair.addresses().contains("10.9.8.7/32"))
        try cable.provider.claim(four, until: later)
        try cable.provider.release(four)
        #expect(try !VethPair.addresses().contains("10.9.8.7"))
        try cable.provider.release(four)
    }

    @Test func ipv6IsUsableAtOnceAndNeverASource() throws {
        let cable = try VethPair()
        try cable.provider.claim(six, until: later)
        _ = try Socket.listen(on: SocketAddress(ip: six, port: 0))
        #expect(try VethPair.addresses().contains("fd00:9::7/128 scope global nodad deprecated"))
        try cable.provider.release(six)
        #expect(try !VethPair.addresses().contains("fd00:9::7"))
    }

    @Test func announcementsReachTheOtherEnd() throws {
        let cable = try VethPair()
        try cable.listen(ETH_P_ARP)
        try cable.provider.announce(four)
        let arp = try cable.receive { $0.count >= 28 && Array($0[14..<18]) == four.networkBytes }
        #expect(Array(arp[24..<28]) == four.networkBytes)
        try cable.listen(ETH_P_IPV6)
        try cable.provider.announce(six)
        let advertisement = try cable.receive { $0.count == 72 && $0[40] == 136 }
        #expect(Array(advertisement[48..<64]) == six.networkBytes)
    }

    @Test func addressOfAKilledProcessIsRemoved() throws {
        let cable = try VethPair()
        try VethPair.ip("address", "add", "10.9.8.7/32", "dev", "near0", "valid_lft", "3", "preferred_lft", "3")
        let manager = VirtualIPManager(provider: cable.provider)
        manager.configure(addresses: [four], ports: [80])
        #expect(try !VethPair.addresses().contains("10.9.8.7"))
    }

    /// A host address that is configured as a virtual address by mistake is neither removed nor gated.
    @Test(arguments: ["10.9.8.7/24", "10.9.8.7/32"])
    func theMachinesOwnAddressIsLeftAlone(address: String) throws {
        let cable = try VethPair()
        let manager = VirtualIPManager(provider: cable.provider)
        manager.configure(addresses: [four, six], ports: [80])
        #expect(try VethPair.gated() == ["10.9.8.7", "fd00:9::7"])
        try VethPair.ip("address", "add", address, "dev", "near0")
        try cable.waitForChange {
            _ = manager.turn(now: .now(), lease: nil)
            return (try? VethPair.gated()) == ["fd00:9::7"]
        }
        manager.configure(addresses: [six, four], ports: [80])
        #expect(try VethPair.addresses().contains(address))
        let lease = Lease(term: Term(3), validUntil: later, claimableFrom: .zero)
        #expect(manager.turn(now: .now(), lease: lease).resignation == nil)
        #expect(manager.held == [six] && manager.refused == [four])
        _ = manager.turn(now: .now(), lease: nil)
        #expect(try VethPair.addresses().contains(address))
    }

    @Test func anAddressThatSomeoneRemovesIsMissed() throws {
        let cable = try VethPair()
        try cable.provider.claim(four, until: later)
        #expect(cable.provider.lost(of: [four]) == [])
        try VethPair.ip("address", "delete", "10.9.8.7/32", "dev", "near0")
        try cable.waitForChange { cable.provider.lost(of: [four]) == [four] }
    }

    @Test func ownRemovalsAreNotMissed() throws {
        let cable = try VethPair()
        try cable.provider.claim(six, until: later)
        try cable.provider.claim(four, until: later)
        try cable.provider.release(four)
        try cable.waitForChange { true }
        #expect(cable.provider.lost(of: [six]) == [])
    }

    @Test func carrierIsWatched() throws {
        let cable = try VethPair()
        #expect(cable.provider.hasCarrier)
        try VethPair.ip("link", "set", "far0", "down")
        try cable.waitForChange { !cable.provider.hasCarrier }
        try VethPair.ip("link", "set", "far0", "up")
        try cable.waitForChange { cable.provider.hasCarrier }
    }

    /// A node without a lease for the address does not even answer ARP requests or neighbour solicitations for it.
    @Test func theKernelGateOpensForTheLeaseAndClosesByItself() throws {
        let cable = try VethPair()
        #expect(cable.provider.fence == .kernel)
        cable.provider.configure(addresses: [four, six], ports: [])
        #expect(try VethPair.open() == [])
        try cable.provider.claim(four, until: .now() + .milliseconds(200))
        try cable.provider.claim(six, until: later)
        while try VethPair.open() != ["fd00:9::7"] {}
        #expect(try cable.provider.extend([four, six], until: later))
        #expect(try VethPair.open() == ["10.9.8.7", "fd00:9::7"])
        try cable.provider.release(four)
        #expect(try VethPair.open() == ["fd00:9::7"])
    }

    /// A timeout that the kernel could only enforce late leaves the gate closed, until the next extension opens it.
    @Test func aLeaseThatIsAsGoodAsOverOpensNothing() throws {
        let cable = try VethPair()
        cable.provider.configure(addresses: [four], ports: [])
        try cable.provider.claim(four, until: later)
        #expect(try !cable.provider.extend([four], until: .now() + .microseconds(500)))
        #expect(try VethPair.open() == [])
        #expect(try cable.provider.extend([four], until: later))
        #expect(try VethPair.open() == ["10.9.8.7"])
    }

    /// The test sends its SYN only once, so a response proves that the SYN was buffered.
    @Test func whoAskedForAConnectionWhileTheseWereHeldBackGetsOneAfterwards() throws {
        let cable = try VethPair()
        cable.provider.configure(addresses: [four], ports: [])
        try cable.provider.claim(four, until: later)
        try VethPair.ip("link", "set", "lo", "up")
        try VethPair.ip("route", "add", "10.9.8.0/24", "dev", "near0")
        try VethPair.ip("neighbour", "add", "10.9.8.9", "lladdr", "02:00:00:00:00:09", "dev", "near0")
        let listener = try Socket.listen(on: SocketAddress(ip: four, port: 8080))
        try cable.listen(ETH_P_IP)
        try cable.provider.hold(.newConnections, for: [four])
        try cable.send(Self.requestForConnection, ETH_P_IP)
        try cable.provider.hold(.nothing, for: [])
        let answer = try cable.receive { $0.count >= 40 && $0[9] == 6 && Array($0[12..<16]) == four.networkBytes }
        #expect(answer[33] == 0x12, "SYN and ACK")
        withExtendedLifetime(listener) {}
    }

    /// A TCP SYN from 10.9.8.9:49152 to 10.9.8.7:8080.
    private static var requestForConnection: [UInt8] {
        var packet: [UInt8] = [0x45, 0, 0, 40, 0, 1, 0, 0, 64, 6, 0, 0, 10, 9, 8, 9] + four.networkBytes
        var segment: [UInt8] = [0xc0, 0, 0x1f, 0x90, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, 0x02, 0xfa, 0xf0, 0, 0, 0, 0]
        let pseudoHeader = packet[12..<20] + [0, 6, 0, 20]
        let head = NeighbourPacket.internetChecksum(packet)
        let whole = NeighbourPacket.internetChecksum(pseudoHeader + segment)
        (packet[10], packet[11]) = (UInt8(head >> 8), UInt8(head & 0xff))
        (segment[16], segment[17]) = (UInt8(whole >> 8), UInt8(whole & 0xff))
        return packet + segment
    }

    @Test func aGateThatSomebodyRemovesIsPutUpAgain() throws {
        let cable = try VethPair()
        cable.provider.configure(addresses: [four], ports: [])
        try cable.provider.claim(four, until: later)
        #expect(try Program.run("nft", ["flush", "ruleset"]).succeeded)
        #expect(try cable.provider.extend([four], until: later))
        #expect(try VethPair.open() == ["10.9.8.7"])
    }

    @Test func aGateOutlivesItsProcessAndIsTakenOver() throws {
        let cable = try VethPair()
        cable.provider.configure(addresses: [four], ports: [])
        try cable.provider.claim(four, until: later)
        let successor = try NetlinkProvider(interface: "near0", ownFence: .lease) {}
        #expect(try VethPair.open() == [], "closed, although the address is still there")
        #expect(try Program.run("nft", ["list", "ruleset"]).output.contains("elements = { 10.9.8.7 }"))
        withExtendedLifetime(successor) {}
    }

    /// An address that is not renewed expires after a few seconds, even if no process is left to remove it.
    @Test func anAddressHasALifetime() throws {
        let cable = try VethPair()
        try cable.provider.claim(four, until: later)
        #expect(try VethPair.addresses().contains(/10\.9\.8\.7\/32[^\n]*\n *valid_lft [123]sec/))
    }

    @Test func missingInterfaceIsExplained() {
        let error = #expect(throws: VirtualIPError.self) {
            try NetlinkProvider(interface: "nope0", ownFence: .lease) {}
        }
        #expect(error?.what == "there is no interface nope0")
    }
}

/// Runs without any capabilities. `NetlinkProviderTests` starts it.
@Suite(.enabled(if: Namespace.isInside(.none), "runs inside NetlinkProviderTests"))
struct NetlinkUnprivileged {
    @Test func theCureIsNamed() {
        let error = #expect(throws: VirtualIPError.self) { try NetlinkProvider(interface: "lo", ownFence: .lease) {} }
        #expect(error?.what == "cannot manage addresses of lo: remove address 192.0.2.1: Operation not permitted")
        #expect(error?.cure.contains("CAP_NET_ADMIN and CAP_NET_RAW") == true)
    }
}
