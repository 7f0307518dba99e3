import Configuration
import Model
import Posix
import State
import Testing

@testable import GatewayTestKit

@Suite struct ControlPortTests {
    private func isUsed(
        _ upstream: String, registering address: String? = nil, isConfined: Bool = false, node: String = ""
    )
        throws -> Bool
    {
        let text = """
            { cluster: "c", node: { id: 1, name: "gw1" }, dataDirectory: "data",
              peers: [{ id: 1, name: "gw1", raft: "127.0.0.1:8101", admin: "127.0.0.1:8091" }], \(node) }
            """
        let ports = try NodeConfiguration.read(Array(text.utf8), file: "n").controlPorts
        var configuration = try RouteFile.read("", "upstreams: [{ name: 'app', \(upstream) }]")
        if isConfined { configuration.upstreams[0].grantedNetworks = [IPNetwork(parsing: "127.0.0.0/8")!] }
        var state = ClusterState()
        if let address {
            let registration = BackendRegistration(address: SocketAddress(address)!, weight: 1, timeToLiveSeconds: 60)
            _ = state.apply(
                .register(.init(key: .init(upstream: "app", id: "a"), registration: registration, at: .now())))
        }
        return !configuration.merged(with: [.registrations(state.registrations)], excluding: ports).backendKeys.isEmpty
    }

    @Test(arguments: ["127.0.0.1:8091", "0.0.0.0:8091", "127.0.0.1:8101"])
    func cannotBeRegistered(address: String) throws { #expect(try !isUsed("backends: []", registering: address)) }

    @Test func otherAddressesAndProtectedPortsCanBeRegistered() throws {
        #expect(try isUsed("backends: []", registering: "127.0.0.1:3000"))
        #expect(try isUsed("backends: []", registering: "192.0.2.1:8091"))
        #expect(try isUsed("backends: []", registering: "127.0.0.1:8091", node: "adminToken: 'token'"))
    }

    @Test(arguments: ["backends: ['127.0.0.1:8091']", "backends: ['127.0.0.1:3000'], health: { port: 8091 }"])
    func onlyAFileWithoutAGrantCanNameOne(upstream: String) throws {
        #expect(try isUsed(upstream))
        #expect(try !isUsed(upstream, isConfined: true))
    }
}
