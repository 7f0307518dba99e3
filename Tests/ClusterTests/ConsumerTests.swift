import FoundationEssentials
import Testing
import Waiting

extension ClusterTests {
    @Suite struct ConsumerTests {
        @Test func aKeyCountsOnAllNodesUntilItsConsumerIsRemoved() throws {
            let cluster = try TestCluster()
            let route = "routes: [{ path: \"/private\", upstream: \"round-robin\", auth: [\"key\"] }, "
            try cluster.putInForce(cluster.gatewayFile().replacing("routes: [", with: route))
            func run(_ words: String...) throws -> String {
                let (status, output) = try cluster.runUntilTaken(words)
                try #require(status == 0, "\(output)")
                return output
            }
            func expectEverywhere(_ wanted: Int, _ key: String) {
                for node in cluster.nodes {
                    let isAnswered = eventually { () -> Bool? in
                        var client = try? BlockingClient(node.proxy)
                        return (try? client?.request("GET", "/private", fields: ["apikey": key]))?.status == wanted
                            ? true : nil
                    }
                    #expect(isAnswered == true, "gw\(node.id): \(wanted)\n\(cluster.logs())")
                }
            }
            _ = try run("consumers", "add", "mobile")
            let key = String(try #require(run("consumers", "key", "mobile").split(separator: "\n").last))
            expectEverywhere(401, "gw_other")
            expectEverywhere(200, key)
            _ = try run("consumers", "remove", "mobile")
            expectEverywhere(401, key)
        }
    }
}
