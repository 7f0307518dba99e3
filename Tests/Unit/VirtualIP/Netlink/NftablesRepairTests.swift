import Namespaces
import Posix
import Testing
import VirtualIP

private let addresses = [IPAddress("10.9.8.7")!, IPAddress("fd00:9::7")!]
private let gate = "netdev gwnode-near0"
private let filter = "inet gwnode-rebuild-near0"

@discardableResult
private func nft(_ arguments: String...) throws -> String {
    let outcome = try Program.run("nft", arguments)
    try #require(outcome.succeeded, "\(outcome.output)")
    return outcome.output.replacing(/\stimeout \w+ expires \w+/, with: "")
}

/// Tests tables that another program removes or flushes.
extension NetlinkAsRoot {
    @Test(arguments: [
        "flush ruleset", "flush table \(gate)", "flush set \(gate) virtual4", "flush set \(gate) virtualTarget6",
        "flush set \(gate) alive4", "add table \(gate) { flags dormant; }",
    ])
    func aCheckRestoresTheGateAndOpensItOnlyForHeldAddresses(damage: String) throws {
        let veth = try VethPair()
        try veth.waitForChange { veth.provider.hasCarrier }
        veth.provider.configure(addresses: addresses, ports: [])
        for address in addresses { try veth.provider.claim(address, until: .now() + .seconds(600)) }
        try veth.provider.release(addresses[1])
        let rules = try nft("list chain \(gate) ingress")
        try nft(damage)
        veth.provider.checkGate()
        #expect(try nft("list chain \(gate) ingress") == rules)
        #expect(try !nft("list table \(gate)").contains("dormant"))
        #expect(try nft("list set \(gate) virtualTarget6").contains("elements"))
        #expect(try VethPair.gatedAddresses() == ["10.9.8.7", "fd00:9::7"])
        #expect(try VethPair.openAddresses() == ["10.9.8.7"])
        #expect(veth.provider.fence == .kernel)
    }

    @Test func aCheckLeavesIntactTablesAlone() throws {
        let veth = try VethPair()
        try veth.waitForChange { veth.provider.hasCarrier }
        let routed = try NetlinkVirtualIPProvider(interface: "near0", isRouted: true, fallbackFence: .lease) {}
        let resets = try OutgoingTCPResetFilter(interface: "near0")
        try resets.disable()
        for provider in [veth.provider, routed] { provider.configure(addresses: addresses, ports: []) }
        let before = try nft("--handle", "list ruleset")
        for provider in [veth.provider, routed] { provider.checkGate() }
        try resets.repair()
        #expect(try nft("--handle", "list ruleset") == before)
        #expect(veth.provider.fence == .kernel && routed.fence == .kernel)
    }

    @Test func aChangeOfAddressesRebuildsTheGate() throws {
        let veth = try VethPair()
        veth.provider.configure(addresses: [addresses[0]], ports: [])
        try nft("flush ruleset")
        veth.provider.configure(addresses: [addresses[1]], ports: [])
        #expect(try VethPair.gatedAddresses() == ["fd00:9::7"])
        #expect(veth.provider.fence == .kernel)
    }

    /// On `lo`, packets keep their order, so a refusal arrives before that of a later connection.
    @Test(arguments: ["127.0.0.1", "::1"]) func onlyAListenerThatHasJustClosedRefusesNobody(text: String) throws {
        let address = try #require(IPAddress(text))
        try #require(Program.run("ip", ["link", "set", "lo", "up"]).succeeded)
        func isRefused(at port: UInt16) throws -> Bool {
            let client = try Socket.startConnecting(to: SocketAddress(ip: address, port: port))
            let control = try Socket.startConnecting(to: SocketAddress(ip: address, port: 9))
            Poll.wait(for: control.raw, .write, until: .now() + .seconds(60))
            try #require(Socket.pendingError(control.raw) != 0)
            return Socket.pendingError(client.raw) != 0
        }
        let resets = try OutgoingTCPResetFilter(interface: "near0")
        func loseListener(on binding: IPAddress, port: UInt16) throws {
            let listener = try Socket.listen(on: SocketAddress(ip: binding, port: port))
            try resets.repair()
            _ = consume listener
        }
        resets.dropRefusals(at: addresses + [address], ports: [80, 443])
        for binding in [address, IPAddress(high: 0, low: 0)] {
            try loseListener(on: binding, port: 80)
            #expect(try !isRefused(at: 80) && isRefused(at: 443))
        }
        try loseListener(on: IPAddress(v4: 0), port: 80)
        #expect(try isRefused(at: 80) != address.isIPv4)
        try loseListener(on: address, port: 22)
        #expect(try isRefused(at: 22) && isRefused(at: 80))
        try nft("add element \(filter) listeners\(address.isIPv4 ? 4 : 6) { \(address) . 80 }")
        #expect(try !isRefused(at: 80))
        try resets.repair()
        #expect(try isRefused(at: 80))
        try nft("flush ruleset")
        try loseListener(on: address, port: 443)
        #expect(try !isRefused(at: 443))
        try nft("flush ruleset")
    }

    @Test func theResetFilterIsRebuiltWithItsElements() throws {
        let resets = try OutgoingTCPResetFilter(interface: "near0")
        try resets.enable(addresses, for: .seconds(600))
        let enabled = try nft("list table \(filter)")
        try nft("flush table \(filter)")
        try resets.repair()
        #expect(try nft("list table \(filter)") == enabled)
        try resets.disable()
        try nft("flush ruleset")
        try resets.repair()
        #expect(try !nft("list table \(filter)").contains("elements"))
        try nft("flush ruleset")
        try resets.enable(addresses, for: .seconds(600))
        #expect(try nft("list table \(filter)") == enabled)
    }
}
