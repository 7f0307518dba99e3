import CLinux
import Glibc
import Namespaces
import Posix
import Testing
import VirtualIP

private let four = IPAddress("10.9.8.7")!
private let six = IPAddress("fd00:9::7")!
private var later: Instant { .now() + .seconds(60) }

/// Tests changes to the underlying interface, and address conflicts on its link.
extension NetlinkAsRoot {
    /// Restarting the network recreates bonds, bridges and VLANs in this way.
    @Test func anInterfaceThatIsMadeAnewIsFollowed() throws {
        let cable = try VethPair()
        cable.provider.configure(addresses: [four], ports: [])
        try cable.provider.claim(four, until: later)
        try VethPair.ip("link", "delete", "near0")
        try cable.waitForChange { !cable.provider.hasCarrier }
        try VethPair.lay()
        try cable.waitForChange {
            cable.provider.look()
            return cable.provider.hasCarrier
        }
        #expect(cable.provider.lost(of: [four]) == [four])
        #expect(cable.provider.fence == .kernel)
        #expect(try Program.run("nft", ["list", "ruleset"]).output.contains("device \"near0\""))
        try cable.provider.claim(four, until: later)
        #expect(try VethPair.open() == ["10.9.8.7"] && VethPair.addresses().contains("10.9.8.7/32"))
        try cable.listen(ETH_P_ARP)
        try cable.provider.announce(four)
        _ = try cable.receive { $0.count >= 28 && Array($0[14..<18]) == four.networkBytes }
    }

    /// Some kernels delete the rules together with their interface, possibly while gwnode is not running.
    @Test func aGateWithoutRulesGetsThemAgain() throws {
        let cable = try VethPair()
        let table = KernelGate.table(of: "near0")
        #expect(try Program.run("nft", ["flush", "chain", "netdev", table, "ingress"]).succeeded)
        #expect(try Program.run("nft", ["delete", "chain", "netdev", table, "ingress"]).succeeded)
        let successor = try NetlinkProvider(interface: "near0", ownFence: .lease) {}
        #expect(successor.fence == .kernel)
        #expect(try Program.run("nft", ["list", "chain", "netdev", table, "ingress"]).output.contains("@virtual4"))
        withExtendedLifetime(cable) {}
    }

    /// A bond or bridge can switch to the MAC address of another member.
    @Test func announcementsHaveTheHardwareAddressOfTheMoment() throws {
        let cable = try VethPair()
        try VethPair.ip("link", "set", "near0", "address", "02:00:00:00:00:77")
        try cable.listen(ETH_P_ARP)
        try cable.provider.announce(four)
        let arp = try cable.receive { $0.count >= 28 && Array($0[14..<18]) == four.networkBytes }
        #expect(Array(arp[8..<14]) == [2, 0, 0, 0, 0, 0x77])
    }

    /// A second network namespace at the far end of the veth pair acts as another machine with the same addresses.
    @Test func anotherMachineThatAnswersIsFound() throws {
        let cable = try VethPair()
        let ends = try GuardChannel.pair()
        let near = FileDescriptor(owning: ends.gateway)
        let far = FileDescriptor(owning: ends.guard)
        let other = try ChildProcess(
            "/usr/bin/unshare", ["--net", "python3", "-c", "import os, time; os.write(0, b'1'); time.sleep(1000)"],
            input: far.raw)
        defer {
            other.signal(SIGKILL)
            _ = other.wait()
        }
        var byte: UInt8 = 0
        try #require(recv(near.raw, &byte, 1, 0) == 1)
        try VethPair.ip("link", "set", "far0", "address", "02:00:00:00:00:99", "netns", "\(other.pid)")
        let there = """
            ip link set far0 up; ip address add 10.9.8.7/24 dev far0; ip address add fd00:9::7/64 dev far0 nodad
            """
        #expect(try Program.run("nsenter", ["--net=/proc/\(other.pid)/ns/net", "sh", "-c", there]).succeeded)
        try cable.provider.claim(four, until: later)
        try cable.provider.claim(six, until: later)
        try cable.waitForChange { cable.provider.otherHolders.count == 2 }
        let hardware: [UInt8] = [2, 0, 0, 0, 0, 0x99]
        #expect(cable.provider.otherHolders == [four: hardware, six: hardware])
        try cable.provider.release(four)
        #expect(cable.provider.otherHolders == [six: hardware])
    }
}
