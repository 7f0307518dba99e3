import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Runs the example at the start of the configuration reference on a real gateway, and checks everything that backends
/// and clients receive.
@Suite struct ExampleFlowTests {
    /// Returns the example, adapted so that listeners need no certificates, clients can set their address in
    /// X-Forwarded-For, and the mirror gets every request.
    private static func text() throws -> String {
        let changes = [
            ("virtualAddresses: [\"192.0.2.10\"]", "clients: { trustedProxies: [\"127.0.0.0/8\"] }"),
            ("{ name: \"http\", port: 80, redirectTo: \"https\" }", "{ name: \"web\", port: 80 }"),
            ("percent: 10 }", "percent: 100 }"),
            ("orders.internal:8080", "10.0.0.4:8080"),
            ("{ service: \"_http._tcp.admin.internal\" }", "\"10.0.0.3:8080\""),
        ]
        let lines = ConfigurationReference.example.split(separator: "\n").filter {
            !$0.contains("name: \"https\"") && !$0.contains("sticky: ")
        }
        return try changes.reduce(lines.joined(separator: "\n")) { text, change in
            try #require(text.contains(change.0))
            return text.replacing(change.0, with: change.1)
        }.replacing("health: \"/health\",", with: "health: \"/health\" },")
    }

    /// The test backends, keyed by their address in the example.
    private let backends: [String: TestBackend]
    private let gateway: TestGateway
    private let webClient: TestSocket
    private let internalClient: TestSocket

    init() throws {
        var text = try ExampleFlowTests.text()
        var backends: [String: TestBackend] = [:]
        for address in [
            "10.0.0.5:8080", "10.0.0.6:8080", "10.0.0.7:8080", "10.0.0.8:8080", "10.0.0.9:8080", "10.0.0.11:3000",
            "10.0.0.4:8080", "10.0.0.3:8080",
        ] {
            let response = "HTTP/1.1 200 OK\r\nServer: test\r\nContent-Length: \(address.utf8.count)\r\n\r\n\(address)"
            let backend = try TestBackend(responding: { _ in response })
            text = text.replacing("\"\(address)\"", with: "\"\(backend.address)\"")
            backends[address] = backend
        }
        self.backends = backends
        gateway = try TestGateway(try GatewayConfiguration.read(Array(text.utf8), file: "example.json5"), pki: nil)
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(ListenerSettings(name: "web"), port: 0)
        let internalAddress = SocketAddress("127.0.0.2:0")!
        settingsMap.set(ListenerSettings(name: "internal"), at: internalAddress)
        gateway.pool.setSettings(settingsMap)
        webClient = try gateway.connect()
        internalClient = try TestSocket(to: try gateway.pool.addListener(internalAddress).1)
    }

    /// The result of one request, without the fields that differ on every run.
    private struct Outcome: Equatable {
        var backend: String?
        var backendReceived: [String] = []
        var clientReceived: [String] = []
    }

    private func sendRequest(
        _ line: String, _ host: String, _ fields: [String] = [], client: String = "192.0.2.1",
        at socket: TestSocket? = nil
    ) throws -> Outcome {
        let before = backends.mapValues(\.requests.count)
        let all = ["Host: \(host)", "X-Forwarded-For: \(client)"] + fields
        try (socket ?? webClient).send("\(line) HTTP/1.1\r\n\(all.joined(separator: "\r\n"))\r\n\r\n")
        let response = try (socket ?? webClient).readMessage()
        var outcome = Outcome(
            clientReceived: [response.startLine] + stableFields(response)
                + (response.text.isEmpty ? [] : [response.text]))
        // Ignore the mirror, whose copy may arrive late.
        let contacted = backends.filter { $0.key != "10.0.0.9:8080" && $0.value.requests.count > before[$0.key]! }
        if let (name, backend) = contacted.first, let request = backend.requests.last {
            outcome.backend = name
            outcome.backendReceived = [request.startLine] + stableFields(request)
        }
        #expect(contacted.count < 2)
        return outcome
    }

    private func stableFields(_ message: TestSocket.Message) -> [String] {
        message.fields.filter { line in
            !["Date: ", "X-Request-Id: ", "Content-Length: "].contains { line.hasPrefix($0) }
        }
    }

    private static let securityHeaders = [
        "X-Content-Type-Options: nosniff", "X-Frame-Options: SAMEORIGIN",
        "Referrer-Policy: strict-origin-when-cross-origin",
    ]

    private func forwardingFields(_ host: String, client: String = "192.0.2.1") -> [String] {
        [
            "X-Real-IP: \(client)", "X-Forwarded-For: \(client), 127.0.0.1", "X-Forwarded-Proto: http",
            "X-Forwarded-Host: \(host)", "X-Forwarded-Port: 80",
        ]
    }

    private func expectedResponse(of backend: String, _ fields: [String] = []) -> [String] {
        ["HTTP/1.1 200 OK", "Server: test"] + ExampleFlowTests.securityHeaders + fields + ["Via: 1.1 gwnode", backend]
    }

    @Test func routesHostsToTheirUpstream() throws {
        for host in ["shop.example.org", "www.shop.example.org"] {
            let outcome = try sendRequest("GET /v1/a?b", host)
            let backend = try #require(outcome.backend)
            #expect(["10.0.0.5:8080", "10.0.0.6:8080"].contains(backend))
            #expect(outcome.backendReceived == ["GET /v1/a?b HTTP/1.1", "Host: \(host)"] + forwardingFields(host))
            #expect(
                outcome.clientReceived
                    == expectedResponse(of: backend, ["Cache-Status: gwnode; fwd=uri-miss; detail=no-lifetime"]))
        }
    }

    @Test func appliesCORSRewriteAndHeaderEdits() throws {
        let fields = ["Origin: https://shop.example.org", "X-Debug: 1", "X-Env: mine"]
        let outcome = try sendRequest("GET /v1/orders/7", "api.example.org", fields)
        #expect(
            outcome.backendReceived == ["GET /7 HTTP/1.1", "Host: api.example.org", "Origin: https://shop.example.org"]
                + forwardingFields("api.example.org") + ["X-Forwarded-Prefix: /v1/orders", "X-Env: prod"])
        let allowed = ["Vary: Origin", "Access-Control-Allow-Origin: https://shop.example.org"]
        #expect(outcome.clientReceived == expectedResponse(of: "10.0.0.4:8080", allowed))
    }

    @Test func servesRedirectsAndStaticResponses() throws {
        let redirect = try sendRequest("GET /a?b=c", "example.org")
        #expect(redirect.backend == nil && redirect.clientReceived.first == "HTTP/1.1 307 Temporary Redirect")
        #expect(redirect.clientReceived.contains("Location: https://www.example.org/a?b=c"))
        let old = try sendRequest("GET /old/x", "any.test")
        #expect(old.clientReceived.first == "HTTP/1.1 301 Moved Permanently")
        #expect(old.clientReceived.contains("Location: https://example.org/new/x"))
        let text = ["HTTP/1.1 200 OK", "Content-Type: text/plain; charset=utf-8"]
        for host in ["any.test", "shop.example.org"] {
            let robots = try sendRequest("GET /robots.txt", host)
            #expect(robots.clientReceived == text + ExampleFlowTests.securityHeaders + ["User-agent: *\nDisallow: /\n"])
        }
    }

    @Test func restrictsRouteByListenerAndClientAddress() throws {
        #expect(
            try sendRequest("GET /admin", "any.test", client: "10.0.0.1").clientReceived.first
                == "HTTP/1.1 404 Not Found")
        #expect(
            try sendRequest("GET /admin", "any.test", at: internalClient).clientReceived.first
                == "HTTP/1.1 403 Forbidden")
        let outcome = try sendRequest("GET /metrics", "any.test", client: "10.0.0.1", at: internalClient)
        #expect(outcome.backend == "10.0.0.3:8080" && outcome.clientReceived == expectedResponse(of: "10.0.0.3:8080"))
    }

    @Test func routesToInlineUpstream() throws {
        let outcome = try sendRequest("GET /grafana/d/1", "any.test")
        #expect(
            outcome.backendReceived == ["GET /d/1 HTTP/1.1", "Host: any.test"] + forwardingFields("any.test")
                + ["X-Forwarded-Prefix: /grafana"])
        #expect(
            outcome.clientReceived == ["HTTP/1.1 200 OK", "Cache-Control: no-store"] + ExampleFlowTests.securityHeaders
                + [
                    "Via: 1.1 gwnode", "10.0.0.11:3000",
                ])
    }

    @Test func servesErrorPageWhenBackendIsDown() throws {
        backends["10.0.0.11:3000"]?.stop()
        let outcome = try sendRequest("GET /grafana", "any.test", ["Accept: application/json"])
        #expect(
            outcome.clientReceived == [
                "HTTP/1.1 502 Bad Gateway", "Content-Type: text/html", "Cache-Control: no-store",
            ]
                + ExampleFlowTests.securityHeaders + ["<h1>Back soon</h1>"])
    }

    @Test func matchesComeFirstAndTheRestIsSplitAndMirrored() throws {
        let beta = try sendRequest("POST /v1/x?preview", "any.test", ["X-Beta: 1", "Content-Length: 0"])
        #expect(beta.backend == "10.0.0.8:8080")
        for request in ["POST /v1/x", "GET /v1/x?preview"] {
            let other = try sendRequest(request, "any.test", ["X-Beta: 1", "Content-Length: 0"], client: "192.0.2.1")
            #expect(other.backend == (try sendRequest("GET /v1", "any.test").backend), "\(request) is of the split")
        }
        let shadow = try #require(backends["10.0.0.9:8080"])
        #expect(gateway.wait { shadow.requests.count == 4 })
    }
}
