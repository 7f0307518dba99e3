import Posix
import Synchronization
import Testing

extension ClusterTests {
    /// Tests one faulty backend next to two healthy ones, and three backends that all return 503. All bounds are
    /// counts, because durations say more about the machine than about the gateway.
    @Suite struct ResilienceTests {
        private static let clients = 4
        private static let requestsPerClient = 100

        @Test(arguments: [ScriptedBackend.FailureMode.slow, .resetting, .garbage, .notAccepting])
        func faultyBackendFailsNoRequestAndIsEjectedEarly(mode: ScriptedBackend.FailureMode) throws {
            let cluster = try TestCluster(nodes: 1, backends: 2)
            let faulty = try ScriptedBackend(mode)
            defer { faulty.stop() }
            let list = (cluster.backends.map(\.address) + [faulty.address]).map { "{ address: \"\($0)\" }" }
            try cluster.applyUpstream(
                """
                { name: "app", backends: [\(list.joined(separator: ", "))], health: { type: "none" },
                  timeouts: { connect: "300ms" }, retryPolicy: { tryTimeout: "600ms" },
                  ejection: { time: "5m" } }
                """)
            let results = try cluster.sendLoad(clients: Self.clients, requests: Self.requestsPerClient)
            let unexpected = results.filter { $0 != "b1" && $0 != "b2" }
            #expect(unexpected.isEmpty, "answered by the others: \(unexpected.prefix(3))\n\(cluster.logs())")
            // Five consecutive failures eject the backend, and each client may have had one more request in flight.
            let attempts = try #require(cluster.metric("gwnode_backend_requests_total", of: faulty.address))
            #expect(attempts >= 1 && attempts <= 5 + Self.clients, "\(attempts) of \(results.count) requests met it")
            #expect(faulty.requestCount <= attempts)
            let reason = try #require(cluster.status()?.backend("\(faulty.address)", in: "app")?.reason)
            // Two workers may have recorded their failures at the same time.
            let isEjected = reason.hasPrefix("ejected: ") && reason.contains(" consecutive failures, the last: ")
            #expect(isEjected || reason.hasPrefix("avoided for a moment: "), "\(reason)")
        }

        @Test func retryStormStaysWithinBudget() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let backends = try (0..<3).map { _ in try ScriptedBackend(.unavailable) }
            defer { for backend in backends { backend.stop() } }
            let list = backends.map { "{ address: \"\($0.address)\" }" }
            try cluster.applyUpstream(
                """
                { name: "app", backends: [\(list.joined(separator: ", "))], health: { type: "none" },
                  retryPolicy: { minimumPerSecond: 0 } }
                """)
            let results = try cluster.sendLoad(clients: Self.clients, requests: 250)
            #expect(results.allSatisfy { $0 == "status 503" })
            let arrived = backends.reduce(0) { $0 + $1.requestCount }
            #expect(arrived >= results.count && arrived * 10 <= results.count * 12, "\(arrived) of \(results.count)")
            #expect(
                cluster.adminPage(of: "/metrics").contains("gwnode_upstream_retries_refused_total{upstream=\"app\"}"))
        }
    }
}

extension TestCluster {
    /// Applies a configuration that routes `/` to this upstream, which must be named `app`.
    fileprivate func applyUpstream(_ upstream: String) throws {
        try applyAndWait(
            """
            {
              virtualAddresses: ["\(virtualAddress.ip)"],
              listeners: [{ name: "web", port: \(virtualAddress.port) }],
              routes: [{ path: "/", upstream: "app" }],
              upstreams: [\(upstream)],
            }
            """)
    }

    /// Sends `requests` requests from each of `clients` concurrent clients. Returns the backend's name or the error for
    /// each request.
    fileprivate func sendLoad(clients: Int, requests: Int) throws -> [String] {
        let address = nodes[0].proxy
        let results = ResultCollector()
        let threads = try (0..<clients).map { _ in
            try Thread(name: "client") {
                for _ in 0..<requests { results.add(ResultCollector.fetch(address)) }
            }
        }
        for thread in threads { thread.join() }
        return results.all
    }

    fileprivate func adminPage(of path: String) -> String {
        (try? BlockingClient.get(nodes[0].admin, path))?.body ?? ""
    }

    /// The value of a metric of one backend.
    fileprivate func metric(_ name: String, of backend: SocketAddress) -> Int? {
        let line = adminPage(of: "/metrics").split(separator: "\n").first {
            $0.hasPrefix(name + "{") && $0.contains("backend=\"\(backend)\"")
        }
        return line?.split(separator: " ").last.flatMap { Int($0) }
    }
}

private final class ResultCollector: Sendable {
    private let list = Lock<[String]>([])

    var all: [String] { list.withLock { $0 } }

    func add(_ result: String) { list.withLock { $0.append(result) } }

    static func fetch(_ address: SocketAddress) -> String {
        do throws(BlockingClient.RequestError) {
            let response = try BlockingClient.get(address)
            return response.status == 200 ? response.fields["x-backend"] ?? "late" : "status \(response.status)"
        } catch {
            return "\(error)"
        }
    }
}
