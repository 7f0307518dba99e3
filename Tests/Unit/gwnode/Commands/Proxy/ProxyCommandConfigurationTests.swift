import Configuration
import HTTP
import Model
import Posix
import Testing
import gwnode

@Suite struct ProxyCommandConfigurationTests {
    @Test(arguments: ["127.0.0.1:9000", "0.0.0.0:9000", "[::]:9000"]) func generatedFilesMatchArguments(listen: String)
        throws
    {
        let listen = try #require(SocketAddress(listen))
        let backends = try ["127.0.0.1:3000", "[::1]:3001", "app.internal:80"].map {
            try #require(HostPort(parsing: $0))
        }
        let plan = ProxyCommandConfiguration(
            listen: listen, backends: backends, admin: SocketAddress("127.0.0.1:8091")!,
            raft: SocketAddress("127.0.0.1:8101")!)
        let node = try NodeConfiguration.read(Array(plan.nodeFile.utf8), file: "d/node.json5")
        let gateway = try GatewayConfiguration.read(Array(plan.gatewayFile.utf8), file: "d/gateway.json5")
        #expect(node.conflicts(with: gateway) == [] && node.warnings == [])
        #expect(node.gatewayFile == "d/gateway.json5" && node.dataDirectory == "d/data")
        #expect(node.listen["web"] == (listen.ip.isUnspecified ? nil : listen))
        #expect(gateway.listeners.map(\.port) == [9000])
        #expect(
            gateway.upstreams[0].backends.compactMap(\.address.socketAddress).map { HostPort($0) }
                == Array(backends.prefix(2)))
        #expect(gateway.upstreams[0].names == [BackendDNSName(host: "app.internal", port: 80)])
    }
}
