import Foundation
import Posix
import Testing

extension ClusterTests {
    @Suite struct StickyTests {
        @Test func firstResponseOfANewClusterSetsTheCookie() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            cluster.kill(1, signal: SIGTERM)
            try FileManager.default.removeItem(atPath: "\(cluster.directory)/data")
            let file: String = cluster.gatewayFile().replacing("algorithm: \"round-robin\"", with: "sticky: true")
            try file.write(toFile: "\(cluster.directory)/gateway.json5", atomically: false, encoding: .utf8)
            try cluster.start(1)
            // A pause between the attempts would miss the first milliseconds.
            let deadline: Instant = .now() + .seconds(60)
            var response: BlockingClient.Response?
            while response?.status != 200, Instant.now() < deadline {
                response = try? BlockingClient.get(cluster.nodes[0].proxy)
            }
            #expect(response?.fields["set-cookie"]?.hasPrefix("gwnode-backend=") == true, "\(cluster.logs())")
        }
    }
}
