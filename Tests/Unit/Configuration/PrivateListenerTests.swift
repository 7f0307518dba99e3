import Configuration
import Model
import Testing

@testable import GatewayTestKit

@Suite struct PrivateListenerTests {
    @Test(arguments: [
        ("127.0.0.1", "", true), ("[::1]", "", true), ("10.0.0.5", "", true), ("192.0.2.11", "", false),
        ("[fd00::5]", "", true), ("0.0.0.0", "", false), ("127.0.0.1", "allow: ['127.0.0.1']", false),
    ])
    func isUnsafeIfTheVirtualAddressExposesIt(address: String, keys: String, isExposed: Bool) throws {
        let gateway = try RouteFile.read(
            "{ path: '/', listeners: ['http'], upstream: 'a' }, { path: '/', listeners: ['internal'], upstream: 'b', \(keys) }",
            "virtualAddresses: ['192.0.2.10'], \(RouteFile.upstreams)")
        let text = """
            { cluster: "c", node: { id: 1, name: "gw1" }, dataDirectory: "data", listen: { internal: "\(address):9000" },
              virtualAddress: { provider: "netlink", interface: "eth0" },
              peers: [{ id: 1, name: "gw1", raft: "127.0.0.1:8101", admin: "127.0.0.1:8091" }] }
            """
        let exposed = try NodeConfiguration.read(Array(text.utf8), file: "n").exposedListeners(in: gateway)
        #expect(exposed.count == (isExposed ? 1 : 0))
    }
}
