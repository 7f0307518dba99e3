import CLinux
import Glibc
import Namespaces
import Posix
import Testing
import VirtualIP

private let ipv4 = IPAddress("10.9.8.7")!
private let ipv6 = IPAddress("fd00:9::7")!
private var later: Instant { .now() + .seconds(60) }

/// Tests changes to the underlying interface, and address conflicts on its link.
extension NetlinkAsRoot {
    /// Restarting the network recreates bonds, bridges and VLANs in this way.
    @Test func reattachesToARecreatedInterface() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [ipv4], ports: [])
        try veth.provider.claim(ipv4, until: later)
        try VethPair.ip("link", "delete", "near0")
        try veth.waitForChange { !veth.provider.hasCarrier }
        try VethPair.create()
        try veth.waitForChange {
            veth.provider.pollChanges()
            return veth.provider.hasCarrier
        }
        #expect(veth.provider.lostAddresses(among: [ipv4]) == [ipv4])
        #expect(veth.provider.fence == .kernel)
        #expect(try Program.run("nft", ["list", "ruleset"]).output.contains("device \"near0\""))
        try veth.provider.claim(ipv4, until: later)
        #expect(try VethPair.openAddresses() == ["10.9.8.7"] && VethPair.addresses().contains("10.9.8.7/32"))
        try veth.listen(ETH_P_ARP)
        try veth.provider.announce(ipv4)
        _ = try veth.receive { $0.count >= 28 && Array($0[14..<18]) == ipv4.networkBytes }
    }

    /// Some kernels delete the rules together with their interface, possibly while gwnode is not running.
    @Test func restoresMissingGateRules() throws {
        let veth = try VethPair()
        let table = NftablesLeaseGate.tableName(for: "near0")
        #expect(try Program.run("nft", ["flush", "chain", "netdev", table, "ingress"]).succeeded)
        #expect(try Program.run("nft", ["delete", "chain", "netdev", table, "ingress"]).succeeded)
        let successor = try NetlinkVirtualIPProvider(interface: "near0", fallbackFence: .lease) {}
        #expect(successor.fence == .kernel)
        #expect(try Program.run("nft", ["list", "chain", "netdev", table, "ingress"]).output.contains("@virtual4"))
        withExtendedLifetime(veth) {}
    }

    /// A bond or bridge can switch to the MAC address of another member.
    @Test func announcementsUseTheCurrentMACAddress() throws {
        let veth = try VethPair()
        try VethPair.ip("link", "set", "near0", "address", "02:00:00:00:00:77")
        try veth.listen(ETH_P_ARP)
        try veth.provider.announce(ipv4)
        let arp = try veth.receive { $0.count >= 28 && Array($0[14..<18]) == ipv4.networkBytes }
        #expect(Array(arp[8..<14]) == [2, 0, 0, 0, 0, 0x77])
    }

    /// A second network namespace at the far end of the veth pair acts as another machine with the same addresses.
    @Test func detectsAnAddressConflict() throws {
        let veth = try VethPair()
        let ends = try VirtualIPGuardChannel.pair()
        let parentEnd = FileDescriptor(owning: ends.gateway)
        let childEnd = FileDescriptor(owning: ends.guard)
        let other = try ChildProcess(
            "/usr/bin/unshare", ["--net", "python3", "-c", "import os, time; os.write(0, b'1'); time.sleep(1000)"],
            input: childEnd.raw)
        defer {
            other.signal(SIGKILL)
            _ = other.wait()
        }
        var byte: UInt8 = 0
        try #require(recv(parentEnd.raw, &byte, 1, 0) == 1)
        try VethPair.ip("link", "set", "far0", "address", "02:00:00:00:00:99", "netns", "\(other.pid)")
        let remoteSetup = """
            ip link set far0 up; ip address add 10.9.8.7/24 dev far0; ip address add fd00:9::7/64 dev far0 nodad
            """
        #expect(try Program.run("nsenter", ["--net=/proc/\(other.pid)/ns/net", "sh", "-c", remoteSetup]).succeeded)
        try veth.provider.claim(ipv4, until: later)
        try veth.provider.claim(ipv6, until: later)
        try veth.waitForChange { veth.provider.conflicts.count == 2 }
        let mac: [UInt8] = [2, 0, 0, 0, 0, 0x99]
        #expect(veth.provider.conflicts == [ipv4: mac, ipv6: mac])
        try veth.provider.release(ipv4)
        #expect(veth.provider.conflicts == [ipv6: mac])
    }
}
