import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Cookie-based session affinity.
@Suite struct StickyFlowTests {
    private func configuration(_ backends: [TestBackend]) -> GatewayConfiguration {
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].sticky = StickySessionSettings(cookie: "where", secret: "a secret of sixteen")
        return configuration
    }

    private func cookie(_ response: TestSocket.Message) throws -> String {
        let field = try #require(response["set-cookie"])
        #expect(field.hasSuffix("; Path=/; HttpOnly; SameSite=\(TestPKI.ifTLSForced == nil ? "Lax" : "None; Secure")"))
        return String(field.prefix { $0 != ";" })
    }

    @Test func upstreamsHaveCookiesOfTheirOwnAndAcceptTheSharedName() throws {
        let backends = try ["one", "two"].map { try TestBackend(named: $0) }
        let upstreams = ["web", "api"].map { name in
            "{ name: '\(name)', sticky: { secret: 'a secret of sixteen' }, backends: \(backends.map { "\($0.address)" }) }"
        }
        let gateway = try TestGateway(
            RouteFile.read(
                "{ path: '/', upstream: 'web' }, { path: '/api', upstream: 'api' }",
                "upstreams: [\(upstreams.joined(separator: ", "))]"))
        let client = try gateway.connect()
        let first = try client.get("/api")
        let api = try cookie(first)
        #expect(try api.hasPrefix("gwnode-backend-api=") && cookie(client.get()).hasPrefix("gwnode-backend-web="))
        for cookie in [api, api, api.replacing("-api", with: ""), api.replacing("-api", with: "")] {
            let response = try client.get("/api", fields: "Cookie: \(cookie)\r\n")
            #expect(response.text == first.text && response["Set-Cookie"] == nil)
        }
    }

    @Test func cookieWorksOnEveryNodeAndIsReplacedWhenItsBackendIsDown() throws {
        let backends = try ["one", "two", "three"].map { try TestBackend(named: $0) }
        let gateway = try TestGateway(configuration(backends))
        let client = try gateway.connect()
        let first = try client.get()
        let cookie = try cookie(first)
        for _ in 0..<6 {
            let response = try client.get(fields: "Cookie: a=b; \(cookie)\r\n")
            #expect(response.text == first.text && response["set-cookie"] == nil)
        }
        let withoutCookie = try (0..<6).map { _ in try client.get().text }
        #expect(Set(withoutCookie) == ["one", "two", "three"], "without a cookie the algorithm decides")

        let otherNode = try TestGateway(configuration(backends))
        let elsewhere = try otherNode.connect().get(fields: "Cookie: \(cookie)\r\n")
        #expect(elsewhere.text == first.text && elsewhere["set-cookie"] == nil)

        let pinned = try #require(backends.first { $0.requests.count > 6 })
        gateway.publish(configuration(backends)) { $0.address != .tcp(pinned.address) }
        let moved = try gateway.connect().get(fields: "Cookie: \(cookie)\r\n")
        #expect(moved.text != first.text)
        let newCookie = try self.cookie(moved)
        #expect(newCookie != cookie)
        let stayed = try gateway.connect().get(fields: "Cookie: \(newCookie)\r\n")
        #expect(stayed.text == moved.text && stayed["set-cookie"] == nil)
    }

    @Test func backendThatBecomesABackupKeepsItsSessionsAndGetsNoNewOnes() throws {
        let backends = try ["one", "two"].map { try TestBackend(named: $0) }
        var configuration = configuration(backends)
        let gateway = try TestGateway(configuration)
        let first = try gateway.connect().get()
        let retired = try #require(backends.firstIndex { !$0.requests.isEmpty })
        configuration.upstreams[0].backends[retired].isBackup = true
        gateway.publish(configuration)
        let client = try gateway.connect()
        for _ in 0..<4 {
            #expect(try client.get(fields: "Cookie: \(cookie(first))\r\n").text == first.text)
            #expect(try client.get().text != first.text)
        }
    }

    @Test func sessionSurvivesDroppedRequestAndFullBackend() throws {
        let pinned = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                if request.startLine.contains("/drop"), backend.connectionCount == 1 { return }
                if request.startLine.contains("/long"), !backend.waitForRelease() { return }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhome")
            }
        }
        let other = try TestBackend(named: "other")
        var configuration = configuration([pinned, other])
        configuration.upstreams[0].limits.requestsPerBackend = 1
        let gateway = try TestGateway(configuration)
        let sessions = try #require(configuration.upstreams[0].sticky)
        let fields = "Cookie: where=\(sessions.token(upstream: "main", backend: .tcp(pinned.address)))\r\n"
        let client = try gateway.connect()
        let dropped = try client.get("/drop", fields: fields)
        #expect(dropped.text == "home" && dropped["set-cookie"] == nil, "it has the session")
        #expect(pinned.requests.count == 2)

        let long = try gateway.connect()
        try long.send("GET /long HTTP/1.1\r\nHost: test\r\n\(fields)\r\n")
        #expect(gateway.wait { pinned.requests.count == 3 })
        let elsewhere = try client.get(fields: fields)
        #expect(elsewhere.text == "other" && elsewhere["set-cookie"] == nil)
        pinned.release()
        #expect(try long.readMessage().text == "home")
        #expect(gateway.wait { gateway.activeRequests(pinned.address) == 0 })
        #expect(try client.get(fields: fields).text == "home")
    }

    @Test func replacesCookieOfUnknownBackend() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway(configuration([backend]))
        let response = try gateway.connect().get(fields: "Cookie: where=0123456789abcdef\r\n")
        #expect(try cookie(response) != "where=0123456789abcdef")
    }

    @Test(arguments: [
        (true, false, false, "None; Secure"), (false, true, true, "None; Secure"), (false, true, false, "Lax"),
        (false, false, true, "Lax"),
    ])
    func cookiesFollowTheClientsScheme(hasTLS: Bool, isTrusted: Bool, saysHTTPS: Bool, sameSite: String) throws {
        let backend = try TestBackend(named: "one")
        let configuration: GatewayConfiguration = try RouteFile.read(
            "{ path: '/', upstream: 'a' }, { path: '/split', splitCookie: 'side', "
                + "split: [{ upstream: 'b', weight: 1 }, { upstream: 'c', weight: 1 }] }",
            """
            clients: { trustedProxies: [\(isTrusted ? "'127.0.0.1'" : "")] },
            upstreams: [{ name: 'a', sticky: { secret: 'a secret of sixteen' }, backends: ['\(backend.address)'] },
              { name: 'b', backends: ['\(backend.address)'] }, { name: 'c', backends: ['\(backend.address)'] }]
            """)
        let gateway = try TestGateway(configuration, pki: hasTLS ? TestPKI() : nil)
        for path in ["/", "/split"] {
            let response = try gateway.connect().get(path, fields: saysHTTPS ? "X-Forwarded-Proto: https\r\n" : "")
            #expect(response["Set-Cookie"]?.hasSuffix("; HttpOnly; SameSite=\(sameSite)") == true, "\(path)")
        }
    }
}
