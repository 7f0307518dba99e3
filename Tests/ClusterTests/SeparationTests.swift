import Posix
import Testing

extension ClusterTests {
    /// Tests that a client cannot spoof another's identity, and that a backend cannot respond to another request. The
    /// nodes cover both I/O engines.
    @Suite(SharedCluster()) struct SeparationTests {
        private func cluster(before backend: ScriptedBackend) throws -> TestCluster {
            let cluster = try SharedCluster.get()
            let upstream = "{ name: \"own\", backends: [\"\(backend.address)\"], health: { type: \"none\" } },"
            try cluster.putInForce(
                cluster.gatewayFile().replacing("upstreams: [", with: "upstreams: [\(upstream)")
                    .replacing("routes: [", with: "routes: [{ path: \"/own\", upstream: \"own\" }, "))
            return cluster
        }

        private static func answer(_ body: String) -> String {
            "HTTP/1.1 200 OK\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        }

        @Test func anUnderscoreForgesNoIdentity() throws {
            let backend = try ScriptedBackend(answering: { Self.answer($0) })
            defer { backend.stop() }
            let names = ["X_Client_Certificate_Subject", "X_Forwarded_For", "x.forwarded_proto", "X_Consumer_Name"]
            let fields = Dictionary(uniqueKeysWithValues: names.map { ($0, "forged") } + [("X_Own", "kept")])
            let cluster = try cluster(before: backend)
            for node in cluster.nodes {
                var client = try BlockingClient(node.proxy)
                let seen = try client.request("GET", "/own", fields: fields).body
                #expect(seen.contains("X_Own: kept") && !seen.contains("forged"), "\(seen)")
            }
        }

        @Test func whatABackendSaysTooMuchAnswersNobody() throws {
            let backend = try ScriptedBackend(answering: { request in
                let path = String(request.split(separator: " ")[1])
                return Self.answer(path) + (path.hasSuffix("0") ? Self.answer("surplus") : "")
            })
            defer { backend.stop() }
            let cluster = try cluster(before: backend)
            for node in cluster.nodes {
                var client = try BlockingClient(node.proxy)
                for path in (0..<50).map({ "/own/\($0)" }) { #expect(try client.request("GET", path).body == path) }
            }
        }
    }
}
