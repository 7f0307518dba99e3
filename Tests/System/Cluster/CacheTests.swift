import FoundationEssentials
import Glibc
import Nodes
import Posix
import Proxy
import Testing
import Waiting

extension ClusterTests {
    /// Tests the cache across nodes, which fetch pages from each other.
    @Suite struct CacheTests {
        private static let clientCount = 1000

        private func makeCluster(_ backend: PageBackend, _ cache: String = "true") throws -> TestCluster {
            let cluster = try TestCluster()
            let file = cluster.gatewayFile()
                .replacing("routes: [", with: "routes: [{ path: \"/page\", upstream: \"pages\", cache: \(cache) }, ")
                .replacing(
                    "upstreams: [", with: "upstreams: [{ name: \"pages\", backends: [\"\(backend.address)\"] }, ")
            try cluster.applyAndWait(file)
            return cluster
        }

        /// Caches the pages on the nodes. Then waits until the pages have expired and no node still avoids a peer
        /// because of an earlier failed fetch.
        private func cacheAndExpire(_ paths: [String], at nodes: [TestCluster.Node]) throws {
            for node in nodes {
                for path in paths {
                    let isCached = eventually { () -> Bool? in
                        guard let client = try? PageClient(node.proxy), (try? client.send(path)) != nil else {
                            return nil
                        }
                        return (try? client.receiveResponse())?.fields["cache-status"] == nil ? nil : true
                    }
                    try #require(isCached == true)
                }
            }
            let expiry = Instant.now() + .milliseconds(2200)
            _ = eventually { Instant.now() > expiry ? true : nil }
        }

        private func sendConcurrentRequests(_ paths: [String], at nodes: [TestCluster.Node]) throws -> [PageClient] {
            let clients = try (0..<Self.clientCount).map { try PageClient(nodes[$0 % nodes.count].proxy) }
            for (index, client) in clients.enumerated() { try client.send(paths[index / nodes.count % paths.count]) }
            return clients
        }

        /// Returns the metric lines of all nodes that count failed peer fetches.
        private func failedFetches(_ cluster: TestCluster) throws -> [Substring] {
            var lines: [Substring] = []
            for node in cluster.nodes {
                let page = try BlockingClient.get(node.admin, "/metrics").body
                for line in page.split(separator: "\n") where line.hasPrefix("gwnode_cache_node_requests_total{") {
                    if line.contains("failed") { lines.append(line) }
                }
            }
            return lines
        }

        /// On a busy machine, the page's owner may not respond in time, and another node then fetches the page too. In
        /// that case the test retries with a new page.
        @Test func oneBackendRequestRefreshesExpiredPageOnAllNodes() throws {
            let backend = try PageBackend()
            defer { backend.stop() }
            let cluster = try makeCluster(backend)
            var counts: [Int] = []
            while counts.last != 1, counts.count < 20 {
                let path = "/page/\(counts.count)"
                let failed = try failedFetches(cluster)
                try cacheAndExpire([path], at: cluster.nodes)
                let (before, start) = (backend.requests(for: path), Instant.now())
                backend.holdResponses(true)
                var clients = try cluster.nodes.map { try PageClient($0.proxy) }
                for client in clients { try client.send(path) }
                let deadline = Instant.now() + .milliseconds(200)
                _ = eventually { Instant.now() > deadline && backend.requests(for: path) > before ? true : nil }
                let isShared = backend.requests(for: path) == before + 1
                if isShared { clients += try sendConcurrentRequests([path], at: cluster.nodes) }
                backend.holdResponses(false)
                for client in clients { #expect(try client.receiveResponse().status == 200) }
                counts.append(backend.requests(for: path) - before)
                let wasInTime = try failedFetches(cluster) == failed
                let isLockExpired = Instant.now() - start >= DataPlaneTimings.defaultCacheLock
                if isShared, !isLockExpired {
                    #expect(counts[counts.count - 1] <= (wasInTime ? 1 : cluster.nodes.count))
                }
            }
            print("cache: \(Self.clientCount) clients of three nodes led to so many requests: \(counts)")
            #expect(counts.last == 1, "\(counts)\n\(cluster.logs())")
        }

        @Test func aPurgeReachesAllNodes() throws {
            let backend = try PageBackend()
            defer { backend.stop() }
            let cluster = try makeCluster(backend, "{ lifetime: \"1h\" }")
            func isHit(_ node: TestCluster.Node, _ path: String) -> Bool {
                let status = try? BlockingClient.get(node.proxy, path).fields["cache-status"]
                return status?.contains("hit") == true && status?.contains("other-node") == false
            }
            for node in cluster.nodes {
                for path in ["/page/plain/a", "/page/plain/b"] {
                    try #require(eventually { isHit(node, path) ? true : nil } == true)
                }
            }
            let (status, output) = try cluster.runWithRetries(["cache", "purge", "/page/plain/a"])
            try #require(status == 0, "\(output)")
            for node in cluster.nodes {
                #expect(eventually { isHit(node, "/page/plain/a") ? nil : true } == true)
                #expect(isHit(node, "/page/plain/b"))
            }
        }

        /// A node sends the peer fetch for a page that it owns to itself. With this many pages, it owns some of them.
        @Test func servesStaleWhileRevalidating() throws {
            let backend = try PageBackend()
            defer { backend.stop() }
            let cluster = try makeCluster(backend)
            let node = cluster.nodes[0]
            var isServed = false
            // On a busy machine, a peer may not respond in time. In that case, retry with new pages.
            for attempt in 0..<20 where !isServed {
                let paths = (0..<24).map { "/page/lenient/\(attempt)/\($0)" }
                try cacheAndExpire(paths, at: [node])
                backend.holdResponses(true)
                isServed = paths.allSatisfy { path in
                    var client = try? BlockingClient(node.proxy, timeoutMilliseconds: 2000)
                    return (try? client?.request("GET", path, fields: ["Host": "shop.test"]))?.status == 200
                }
                backend.holdResponses(false)
            }
            #expect(isServed, "\(cluster.logs())")
        }

        /// The node that dies or hangs owns some of the pages, and the other nodes are waiting for it.
        @Test(arguments: [SIGKILL, SIGSTOP]) func requestsSucceedWhenOwnerDiesOrHangs(signal: Int32) throws {
            let backend = try PageBackend()
            defer { backend.stop() }
            let cluster = try makeCluster(backend)
            let paths = (0..<12).map { "/page/\($0)" }
            try cacheAndExpire(paths, at: cluster.nodes)
            backend.holdResponses(true)
            let clients = try sendConcurrentRequests(paths, at: Array(cluster.nodes[..<2]))
            cluster.nodes[2].process?.signal(signal)
            backend.holdResponses(false)
            for client in clients { #expect(try client.receiveResponse().status == 200) }
            // The cluster keeps serving new pages without the lost node.
            for path in paths { #expect(try BlockingClient.get(cluster.nodes[0].proxy, path + "/new").status == 200) }
        }
    }
}
