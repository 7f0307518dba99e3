import CLinux
import Glibc
import Namespaces
import Posix
import Raft
import Testing
import VirtualIP
import Waiting

@Suite struct InterfaceSelectionTests {
    private let machine = [
        ("10.0.0.5", 16, 1), ("10.0.7.5", 24, 2), ("10.8.0.5", 16, 2), ("10.8.1.5", 24, 3), ("10.9.0.1", 32, 3),
        ("fe80::1", 64, 2), ("fd00:1::5", 64, 3), ("fd00:2::5", 112, 2),
    ].map { (address: String, length: UInt8, index: UInt32) in
        InterfaceAddress(IPAddress(address)!, prefixLength: length, interface: index)
    }

    @Test(
        arguments: [
            ("10.0.7.9", 1), ("10.8.0.9", 2), ("10.8.1.9", 3), ("10.9.0.1", nil), ("10.1.0.9", nil), ("fd00:1::9", 3),
            ("fd00:2::ffff", 2), ("fd00:2::1:0", nil), ("fe80::9", nil),
        ] as [(String, UInt32?)])
    func theMainInterfaceWinsAndThenTheLongestPrefix(address: String, expected: UInt32?) {
        #expect(machine.interface(forVirtual: IPAddress(address)!, preferring: 1) == expected)
    }

    /// The loopback interface has the index 1.
    @Test(
        arguments: [
            ("10.1.0.9", 29, nil, "10.1.0.8/29"), ("10.1.0.9", 32, nil, nil), ("10.1.0.9", 8, nil, nil),
            ("10.8.0.9", 24, nil, nil), ("10.8.0.9", 24, "lo", "10.8.0.0/24"), ("10.0.0.9", 24, "lo", nil),
            ("10.0.0.9", 15, "lo", "10.0.0.0/15"), ("fd00:3:0:1::9", 48, nil, "fd00:3::/48"),
            ("fd00:3::1:9", 112, nil, "fd00:3::1:0/112"),
        ] as [(String, UInt8, String?, String?)])
    func aPrefixAddsOnlyAMissingRoute(address: String, length: UInt8, interface: String?, expected: String?) {
        let network = AddressNetwork(interface: interface, prefixLength: length)
        #expect(machine.prefixRoute(for: IPAddress(address)!, network)?.description == expected)
    }
}

extension NetlinkAsRoot {
    @Test func anAddressGoesOnTheInterfaceOfItsNetwork() throws {
        let veth = try VethPair()
        try VethPair.ip("link", "add", "main0", "type", "veth", "peer", "name", "main1")
        defer { try? VethPair.ip("link", "delete", "main0") }
        for name in ["main0", "main1"] { try VethPair.ip("link", "set", name, "up") }
        let provider = try MultiInterfaceVirtualIPProvider(interface: "main0", fallbackFence: .lease) {
            [changes = veth.changes] in changes.post(())
        }
        let (inner, routed) = (IPAddress("10.9.8.7")!, IPAddress("10.7.7.7")!)
        let driver = VirtualIPClaimDriver(provider: provider)
        driver.configure(addresses: [inner, routed], ports: [])
        try VethPair.ip("address", "add", "10.9.8.1/24", "dev", "near0")
        try veth.waitForChange {
            provider.pollChanges()
            return provider.provider(of: inner).name == "near0" && provider.hasCarrier
                && provider.provider(of: inner).hasCarrier
        }
        try veth.listen(ETH_P_ARP)
        let lease = LeaderLease(term: Term(3), validUntil: .now() + .seconds(600), claimableFrom: .zero)
        _ = driver.turn(now: .now(), lease: lease)
        #expect(driver.held == [inner, routed] && provider.fence == .kernel)
        #expect(try VethPair.addresses().contains("10.9.8.7/32") && !VethPair.addresses().contains("10.7.7.7"))
        _ = try veth.receive { $0.count >= 28 && Array($0[14..<18]) == inner.networkBytes }

        try VethPair.ip("link", "set", "far0", "down")
        try veth.waitForChange { !provider.provider(of: inner).hasCarrier }
        #expect(driver.turn(now: .now(), lease: lease).resignation == nil)
        #expect(driver.held == [routed])
    }

    @Test func nftLoadsTheRulesThatItLists() throws {
        let veth = try VethPair()
        let addresses = [IPAddress("10.9.8.7")!, IPAddress("fd00:9::7")!]
        veth.provider.configure(addresses: addresses, ports: [])
        for address in addresses { try veth.provider.claim(address, until: .now() + .seconds(600)) }
        let filter = try OutgoingTCPResetFilter(interface: "near0")
        try filter.enable(addresses, for: .seconds(600))
        let outcome = try Program.run("sh", ["-c", "(echo flush ruleset; nft list ruleset) | nft -f -"])
        #expect(outcome.succeeded, "\(outcome.output)")
        #expect(try becomesTrue { try veth.provider.extend(addresses, until: .now() + .seconds(600)) })
        #expect(try VethPair.openAddresses() == ["10.9.8.7", "fd00:9::7"])
    }

    @Test func anAddressIsFencedAgainAfterOlderRulesAreLoaded() throws {
        let veth = try VethPair()
        let addresses = [IPAddress("10.9.8.7")!, IPAddress("fd00:9::7")!]
        veth.provider.configure(addresses: [addresses[0]], ports: [])
        let table = "table netdev \(NftablesLeaseGate.tableName(for: "near0"))"
        let saved = try Program.run("nft", ["list \(table)"]).output
        veth.provider.configure(addresses: addresses, ports: [])
        for address in addresses { try veth.provider.claim(address, until: .now() + .seconds(600)) }

        let outcome = try Program.run("sh", ["-c", "echo \"$0\" | nft -f -", "delete \(table)\n\(saved)"])
        try #require(outcome.succeeded, "\(outcome.output)")
        #expect(try VethPair.gatedAddresses() == ["10.9.8.7"])
        #expect(try becomesTrue { try veth.provider.extend(addresses, until: .now() + .seconds(600)) })
        #expect(try VethPair.gatedAddresses() == ["10.9.8.7", "fd00:9::7"])
    }
}
