import Testing
import Waiting

extension ClusterTests {
    @Suite struct RequestListTests {
        @Test func anyNodeListsTheFailedRequestsOfAllAndNamesADeadOne() throws {
            let cluster = try TestCluster()
            let route =
                "routes: [{ name: \"private\", path: \"/private\", upstream: \"round-robin\", auth: [\"key\"] }, "
            try cluster.applyAndWait(cluster.gatewayFile().replacing("routes: [", with: route))
            func expectOutput(_ options: [String], toContain texts: [String]) {
                var output = ""
                let isFound = eventually { () -> Bool? in
                    for node in cluster.nodes {
                        var client = try? BlockingClient(node.proxy)
                        _ = try? client?.request("GET", "/private/\(node.id)", fields: ["apikey": "gw_wrong"])
                    }
                    output = (try? cluster.run(["requests", "--route", "private"] + options, via: [1]).output) ?? ""
                    return texts.allSatisfy { output.contains($0) } ? true : nil
                }
                #expect(isFound == true, "\(output)")
            }
            expectOutput(
                ["--format", "json"], toContain: (1...3).map { #""node":"gw\#($0)","path":"/private/\#($0)""# })
            cluster.kill(3)
            expectOutput(
                ["--status", "4xx"],
                toContain: ["/private/2", "the API key belongs to no consumer", "the requests of gw3 are missing"])
        }
    }
}
