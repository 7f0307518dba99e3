import Posix
import Testing

extension ClusterTests {
    /// Tests that a client cannot spoof another's identity, and that a backend cannot respond to another request. The
    /// nodes cover both I/O engines.
    @Suite(SharedCluster()) struct SeparationTests {
        private func makeCluster(proxyingTo backend: ScriptedBackend) throws -> TestCluster {
            let cluster = try SharedCluster.get()
            let upstream = "{ name: \"own\", backends: [\"\(backend.address)\"], health: { type: \"none\" } },"
            try cluster.applyAndWait(
                cluster.gatewayFile().replacing("upstreams: [", with: "upstreams: [\(upstream)")
                    .replacing("routes: [", with: "routes: [{ path: \"/own\", upstream: \"own\" }, "))
            return cluster
        }

        private static func response(_ body: String) -> String {
            "HTTP/1.1 200 OK\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        }

        @Test func underscoreFieldNamesCannotSpoofIdentity() throws {
            let backend = try ScriptedBackend(responding: { Self.response($0) })
            defer { backend.stop() }
            let names = ["X_Client_Certificate_Subject", "X_Forwarded_For", "x.forwarded_proto", "X_Consumer_Name"]
            let fields = Dictionary(uniqueKeysWithValues: names.map { ($0, "forged") } + [("X_Own", "kept")])
            let cluster = try makeCluster(proxyingTo: backend)
            for node in cluster.nodes {
                var client = try BlockingClient(node.proxy)
                let forwardedRequest = try client.request("GET", "/own", fields: fields).body
                #expect(
                    forwardedRequest.contains("X_Own: kept") && !forwardedRequest.contains("forged"),
                    "\(forwardedRequest)")
            }
        }

        @Test func surplusBackendResponseReachesNoClient() throws {
            let backend = try ScriptedBackend(responding: { request in
                let path = String(request.split(separator: " ")[1])
                return Self.response(path) + (path.hasSuffix("0") ? Self.response("surplus") : "")
            })
            defer { backend.stop() }
            let cluster = try makeCluster(proxyingTo: backend)
            for node in cluster.nodes {
                var client = try BlockingClient(node.proxy)
                for path in (0..<50).map({ "/own/\($0)" }) { #expect(try client.request("GET", path).body == path) }
            }
        }
    }
}
