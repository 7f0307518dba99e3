import Configuration
import Model
import Posix
import Testing

@Suite struct ForwardingSettingsTests {
    private static let netlink = "virtualAddress: { provider: 'netlink', interface: 'eth0' }"
    private static let address = "virtualAddresses: ['10.0.0.9']"

    private func gateway(_ keys: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = "{ listeners: [{ name: 'web', port: 80 }], routes: [], upstreams: [], \(keys) }"
        return try GatewayConfiguration.load(Array(text.utf8), file: "g.json5", as: .new)
    }

    private func node(_ keys: String) throws -> NodeConfiguration {
        let text = "{ cluster: 'c', node: { id: 1, name: 'gw1', raft: '10.0.0.1:8101' }, dataDirectory: 'd', \(keys) }"
        return try NodeConfiguration.read(Array(text.utf8), file: "n.json5")
    }

    @Test func netlinkForwardsByDefault() throws {
        #expect(try node(Self.netlink).forwardsConnections)
        #expect(try node("\(Self.netlink), forwardConnections: true").forwardsConnections)
        #expect(try !node("\(Self.netlink), forwardConnections: false").forwardsConnections)
    }

    @Test(arguments: ["\(netlink), moveConnections: false", "virtualAddress: { provider: 'routed' }", "witness: true"])
    func forwardingIsRefusedWhereItCannotWork(keys: String) throws {
        #expect(try !node(keys).forwardsConnections)
        #expect(try !node("\(keys), forwardConnections: false").forwardsConnections)
        #expect(throws: ConfigurationProblems.self) { try node("\(keys), forwardConnections: true") }
    }

    @Test func readsPauseTolerance() throws {
        let plain = try gateway(Self.address)
        #expect(plain.value.pauseTolerance == nil)
        for (text, tolerance) in [("0s", Nanoseconds.zero), ("1s", .seconds(1)), ("10s", .seconds(10))] {
            let loaded = try gateway("\(Self.address), pauseTolerance: '\(text)'")
            #expect(loaded.value.pauseTolerance == tolerance)
        }
    }

    @Test(arguments: [
        "\(address), pauseTolerance: '11s'", "pauseTolerance: '2s'", "\(address), anycast: true, pauseTolerance: '2s'",
    ])
    func refusesAToleranceThatCannotApply(keys: String) {
        #expect(throws: ConfigurationProblems.self) { try gateway(keys) }
    }

    @Test func warnsIfTheNodeCannotToleratePauses() throws {
        let tolerant = try gateway("\(Self.address), pauseTolerance: '2s'").value
        let off = try node("\(Self.netlink), forwardConnections: false")
        #expect(off.warnings(about: tolerant).map { $0.hasPrefix("pauseTolerance: ") } == [true])
        #expect(try off.warnings(about: gateway(Self.address).value).isEmpty)
        #expect(try node(Self.netlink).warnings(about: tolerant).isEmpty)
    }
}
