import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests routes and listeners whose backend is an admin port.
    @Suite struct AdminRouteTests {
        @Test func onlyARouteWithAuthHasRightsOnTheAdminPort() throws {
            let cluster: TestCluster = try TestCluster(nodes: 2, backends: 1)
            let (own, peer): (TestCluster.Node, TestCluster.Node) = (cluster.nodes[0], cluster.nodes[1])
            let rawPort: UInt16 = freePort()
            try #require(try cluster.runWithRetries(["consumers", "add", "anna"]).status == 0)
            let output: String = try cluster.runWithRetries(["consumers", "key", "anna"]).output
            let key: [String: String] = ["X-API-Key": String(try #require(output.split(separator: "\n").last))]
            try cluster.applyAndWait(
                """
                { virtualAddresses: ["\(cluster.virtualAddress.ip)"],
                  listeners: [{ name: "web", port: \(cluster.virtualAddress.port) },
                    { name: "raw", port: \(rawPort), addresses: ["\(cluster.virtualAddress.ip)"], forwardTo: "admin" }],
                  routes: [{ path: "/open", rewrite: "/", upstream: "admin" },
                    { path: "/closed", rewrite: "/", upstream: "admin", auth: ["key"] }],
                  upstreams: [{ name: "admin", backends: ["\(own.admin)"], health: { type: "http", path: "/livez" } }] }
                """)
            for node in [own, peer] {
                let isUp: Bool? = eventually {
                    try? BlockingClient.get(node.proxy, "/open/livez").status == 200 ? true : nil
                }
                try #require(isUp == true)
                // One client stays with one worker, so the open route would get a connection that the other had pooled.
                var client: BlockingClient = try BlockingClient(node.proxy)
                for _ in 0..<2 {
                    let (allowed, refused): (Int, BlockingClient.Response) = (
                        try client.request("GET", "/closed/v1/tokens", fields: key).status,
                        try client.request("GET", "/open/v1/tokens", fields: key)
                    )
                    #expect(allowed == 200)
                    #expect(refused.status == 401 && refused.body.contains("give its route auth"), "\(refused)")
                }
                #expect(try BlockingClient.get(node.proxy, "/open/metrics").status == 401)
            }
            let raw: SocketAddress = SocketAddress(ip: cluster.virtualAddress.ip, port: rawPort)
            #expect(eventually { try? BlockingClient.get(raw, "/v1/snapshot").status } == 401)
        }
    }
}
