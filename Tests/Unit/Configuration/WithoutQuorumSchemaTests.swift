import Configuration
import Model
import Posix
import Testing

@Suite struct WithoutQuorumSchemaTests {
    private func gateway(_ keys: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = "{ listeners: [{ name: 'web', port: 80 }], routes: [], upstreams: [], \(keys) }"
        return try GatewayConfiguration.load(Array(text.utf8), file: "g.json5", as: .new)
    }

    private func node(_ keys: String) throws -> NodeConfiguration {
        let text = """
            { cluster: 'c', node: { id: 1, name: 'gw1' }, dataDirectory: 'data', \(keys),
              peers: [{ id: 1, name: 'gw1', raft: '10.0.0.1:8101', admin: '10.0.0.1:8091' }] }
            """
        return try NodeConfiguration.read(Array(text.utf8), file: "n.json5")
    }

    @Test func holdNeedsAnAddressAndTheProviderNetlink() throws {
        #expect(try gateway("").value.withoutQuorum == .release)
        #expect(throws: (any Error).self) { try gateway("withoutQuorum: 'hold'") }
        let hold = try gateway("virtualAddresses: ['10.0.0.9'], withoutQuorum: 'hold'").value
        let netlink = try node("virtualAddress: { provider: 'netlink', interface: 'eth0', probe: ['10.0.0.254'] }")
        #expect(netlink.virtualAddress == .netlink(interface: "eth0", probe: [IPAddress(v4: 0x0a00_00fe)]))
        #expect(netlink.withoutQuorumConflicts(with: hold).isEmpty)
        let itself = try node("virtualAddress: { provider: 'netlink', interface: 'eth0', probe: ['10.0.0.9'] }")
        #expect(itself.withoutQuorumConflicts(with: hold).count == 1)
        let cloud = try node("virtualAddress: { provider: 'exec', command: '/bin/true' }")
        #expect(cloud.withoutQuorumConflicts(with: hold).count == 1)
    }

    @Test func anycastNeedsTheProviderRoutedAndExcludesOneHolder() throws {
        let keys = "virtualAddresses: ['10.9.0.1', '10.9.0.2'], anycast: true"
        let anycast = try gateway(keys).value
        #expect(try node("virtualAddress: { provider: 'routed' }").conflicts(with: anycast).isEmpty)
        #expect(
            try node("virtualAddress: { provider: 'netlink', interface: 'eth0' }").conflicts(with: anycast).count == 1)
        for keys in ["anycast: true", keys + ", spreadVirtualAddresses: true", keys + ", withoutQuorum: 'hold'"] {
            #expect(throws: (any Error).self) { try gateway(keys) }
        }
    }

    @Test(arguments: [false, true]) func anycastRefusesAVirtualSourceInAPart(isAnycast: Bool) throws {
        let main =
            "{ listeners: [{ name: 'web', port: 80 }], routes: [], virtualAddresses: ['10.9.0.1'], anycast: \(isAnycast) }"
        let part = "{ upstreams: [{ name: 'db', backends: ['10.0.0.2:80'], sourceAddress: 'virtual' }] }"
        let files = try AssembledConfiguration(ConfigurationFile.stored([PartName.main: main, "shop": part]))
        #expect(files.failures.isEmpty != isAnycast)
    }

    @Test func aWitnessHasNoProviderAndNoListener() throws {
        #expect(try node("witness: true").isWitness)
        #expect(throws: (any Error).self) { try node("witness: true, virtualAddress: { provider: 'loopback' }") }
        #expect(throws: (any Error).self) { try node("witness: true, listen: { web: '10.0.0.1:80' }") }
    }
}
