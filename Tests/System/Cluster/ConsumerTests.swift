import FoundationEssentials
import Testing
import Waiting

extension ClusterTests {
    @Suite struct ConsumerTests {
        @Test func apiKeyIsValidOnAllNodesUntilConsumerIsRemoved() throws {
            let cluster = try TestCluster()
            let route = "routes: [{ path: \"/private\", upstream: \"round-robin\", auth: [\"key\"] }, "
            try cluster.applyAndWait(cluster.gatewayFile().replacing("routes: [", with: route))
            func run(_ arguments: String...) throws -> String {
                let (status, output) = try cluster.runWithRetries(arguments)
                try #require(status == 0, "\(output)")
                return output
            }
            func expectStatusOnAllNodes(_ expected: Int, _ key: String) {
                for node in cluster.nodes {
                    let matches = eventually { () -> Bool? in
                        var client = try? BlockingClient(node.proxy)
                        return (try? client?.request("GET", "/private", fields: ["apikey": key]))?.status == expected
                            ? true : nil
                    }
                    #expect(matches == true, "gw\(node.id): \(expected)\n\(cluster.logs())")
                }
            }
            _ = try run("consumers", "add", "mobile")
            let key = String(try #require(run("consumers", "key", "mobile").split(separator: "\n").last))
            expectStatusOnAllNodes(401, "gw_other")
            expectStatusOnAllNodes(200, key)
            _ = try run("consumers", "remove", "mobile")
            expectStatusOnAllNodes(401, key)
        }
    }
}
