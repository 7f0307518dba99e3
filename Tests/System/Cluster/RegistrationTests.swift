import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct RegistrationTests {
        /// Registers a backend through any running node. Returns the response body, or nil if no node accepts the
        /// request.
        private func register(_ cluster: TestCluster, _ address: SocketAddress, as id: String = "web-7") -> String? {
            for node in cluster.nodes where node.process != nil {
                guard var client = try? BlockingClient(node.admin) else { continue }
                let response = try? client.request(
                    "PUT", "/v1/upstreams/round-robin/registrations/\(id)",
                    body: "{\"address\": \"\(address)\", \"ttlSeconds\": 5}")
                if let response, response.status == 200 { return response.body }
            }
            return nil
        }

        /// Returns whether the node's status lists the backend, or nil if the node does not respond.
        private func isListed(_ cluster: TestCluster, by node: Int, _ address: SocketAddress) -> Bool? {
            cluster.status(of: node)?.upstreams[0].backends.contains { $0.address == "\(address)" }
        }

        @Test func renewedRegistrationSurvivesFailoverAndUnrenewedOneExpires() throws {
            let cluster = try TestCluster(backends: 2)
            let address = cluster.backends[1].address
            let (status, output) = try cluster.runWithRetries(["backend", "remove", "round-robin", "\(address)"])
            try #require(status == 0, "\(output)")
            let first = eventually { register(cluster, address) }
            try #require(first?.contains("\"renewed\" : false") == true, "\(cluster.logs())")
            // Keep renewing, because the wait may be longer than the registration's TTL.
            func waitWhileRenewing(_ condition: () -> Bool) -> Bool? {
                eventually(every: 100) {
                    _ = register(cluster, address)
                    return condition() ? true : nil
                }
            }
            for node in 1...3 { #expect(waitWhileRenewing { isListed(cluster, by: node, address) == true } == true) }
            let proxy = cluster.nodes[0].proxy
            #expect(waitWhileRenewing { (try? BlockingClient.get(proxy))?.fields["x-backend"] == "b2" } == true)

            // Add a registration with the same TTL that is never renewed. Its expiry shows that the fresh TTL granted
            // by the new leader has run out.
            let unrenewed = SocketAddress("127.0.0.1:1")!
            let isKnown = waitWhileRenewing {
                register(cluster, unrenewed, as: "silent") != nil
                    && (1...3).allSatisfy { isListed(cluster, by: $0, unrenewed) == true }
            }
            try #require(isKnown == true, "\(cluster.logs())")
            cluster.kill(try cluster.leader())
            let survivor = try cluster.leader()
            var renewals: [String] = []
            let hasExpired = eventually(within: .seconds(60), every: 100) { () -> Bool? in
                if let renewal = register(cluster, address) { renewals.append(renewal) }
                return isListed(cluster, by: survivor, unrenewed) == false ? true : nil
            }
            #expect(hasExpired == true, "\(cluster.logs())")
            #expect(!renewals.isEmpty && renewals.allSatisfy { $0.contains("\"renewed\" : true") }, "\(renewals)")
            #expect(isListed(cluster, by: survivor, address) == true, "\(cluster.logs())")

            let isGone = eventually(within: .seconds(60), every: 100) {
                isListed(cluster, by: survivor, address) == false ? true : nil
            }
            #expect(isGone == true, "\(cluster.logs())")
            let (_, events) = try cluster.runWithRetries(["events"])
            #expect(events.contains("removed: registration web-7 expired"), "\(events)")
        }
    }
}
