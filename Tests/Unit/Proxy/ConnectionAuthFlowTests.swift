import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing
import VirtualIP

@testable import GatewayTestKit

/// NTLM and Negotiate, with backends that authenticate connections.
@Suite struct ConnectionAuthFlowTests {
    private static let ticket = "Authorization: Negotiate ticket anna\r\n"
    private static let start = "Authorization: NTLM start\r\n"
    private static let finish = "Authorization: NTLM finish anna\r\n"

    /// Like IIS, it rejects a request before it reads the body. It lets caches store everything.
    private static func backend(tls: TLSServerContext? = nil) throws -> TestBackend {
        try TestBackend(tls: tls) { socket, backend in
            var user: Substring?
            var isChallenged = false
            while true {
                let request = try socket.readMessage(hasBody: false)
                let words = (request["Authorization"] ?? request["Proxy-Authorization"] ?? "").split(separator: " ")
                if words.contains("ticket") || words.contains("finish") && isChallenged { user = words.last }
                isChallenged = words.contains("start")
                if user == nil {
                    try socket.send("HTTP/1.1 401 No\r\nWWW-Authenticate: NTLM\r\nContent-Length: 0\r\n\r\n")
                }
                backend.record(request)
                _ = try socket.readBytes(count: Int(request["Content-Length"] ?? "") ?? 0)
                guard let user else { continue }
                try socket.send(
                    "HTTP/1.1 \(request["X-Status"] ?? "200") Said\r\nCache-Control: public, max-age=600\r\n"
                        + "X-User: \(user)\r\nContent-Length: \(user.count)\r\n\r\n\(user)")
            }
        }
    }

    /// Routes `/` to two backends that authenticate connections, `/second` to one more, and `/open` to an ordinary one.
    private struct Site {
        let backends: [TestBackend]
        let open: TestBackend
        let configuration: GatewayConfiguration
        let gateway: TestGateway

        init(
            route: String = "", upstream: String = "", _ rest: String = "",
            options: DataPlaneOptions = .init(limits: TestGateway.limits)
        ) throws {
            backends = try (0..<3).map { _ in try ConnectionAuthFlowTests.backend() }
            open = try TestBackend(named: "open")
            let timeouts = "timeouts: { connect: '20s' }"
            configuration = try RouteFile.read(
                """
                { path: '/', upstream: 'main', \(route) }, { path: '/second', upstream: 'second' },
                { path: '/open', upstream: 'open' }, { path: '/guarded', upstream: 'open', auth: ['sso'] }
                """,
                """
                upstreams: [
                  { name: 'main', backends: ['\(backends[0].address)', '\(backends[1].address)'], \(timeouts), \(upstream) },
                  { name: 'second', backends: ['\(backends[2].address)'], \(timeouts) },
                  { name: 'open', backends: ['\(open.address)'], \(timeouts) }],
                authProviders: [{ name: 'sso', type: 'forward', upstream: 'main', path: '/', copyHeaders: ['X-User'] }],
                \(rest)
                """)
            gateway = try TestGateway(configuration, options: options, acceptsHTTP2: true)
        }

        func waitForBackendConnections(_ count: Int) -> Bool {
            gateway.wait { gateway.pool.statistics.backendConnections == count }
        }
    }

    private func signIn(_ gateway: TestGateway, at path: String = "/") throws -> TestSocket {
        let client = try gateway.connect()
        #expect(try client.get(path, fields: Self.start).status == 401)
        #expect(try client.get(path, fields: Self.finish).status == 200)
        return client
    }

    private func refusesOthers(_ gateway: TestGateway, at path: String = "/") throws -> Bool {
        try (0..<4).allSatisfy { _ in try gateway.connect().get(path).status == 401 }
    }

    @Test(arguments: [
        "Authorization: NTLM", "authorization:negotiate", "Authorization: Kerberos", "Proxy-Authorization: NTLM",
    ])
    func signInStaysWithItsClientAndOutOfTheCache(field: String) throws {
        let site = try Site(route: "cache: {}")
        let client = try site.gateway.connect()
        #expect(try client.get(fields: "\(field) ticket anna\r\n").text == "anna")
        for _ in 0..<2 { #expect(try refusesOthers(site.gateway) && client.get().text == "anna") }
    }

    @Test(arguments: ["round-robin", "random", "least-connections", "ip-hash"])
    func handshakeKeepsOneConnectionUntilTheClientLeaves(algorithm: String) throws {
        let site = try Site(route: "mirror: { upstream: 'open' }", upstream: "algorithm: '\(algorithm)'")
        let client = try signIn(site.gateway)
        #expect(try client.get(fields: "X-Status: 503\r\n").status == 503)
        #expect(try client.get().text == "anna")
        #expect(site.gateway.pool.statistics.backendConnects == 1)
        client.shutdownWrite()
        #expect(site.waitForBackendConnections(0))
    }

    @Test(arguments: [IOEngineKind.epoll, .ioUring], [false, true])
    func challengeWaitsForTheRequestBody(engine: IOEngineKind, isBuffered: Bool) throws {
        let backend = try Self.backend()
        let harness = try BufferingHarness(
            [backend], RouteBehavior(buffering: isBuffered ? BufferingPolicy() : .none), engine: engine)
        defer { withExtendedLifetime(harness) {} }
        let (client, length) = (try harness.gateway.connect(), 4 << 20)
        for (fields, status) in [(Self.start, 401), (Self.finish, 200)] {
            try client.send("POST / HTTP/1.1\r\nHost: test\r\n\(fields)Content-Length: \(length)\r\n\r\n")
            #expect(isBuffered || backend.waitForRequests(1))
            try client.send(repeating: 1, count: length)
            #expect(try client.readMessage().status == status)
        }
    }

    @Test func handshakeUsesHTTP1WithTLSOnBothSides() throws {
        let pki = try TestPKI(["api.test"])
        let backend = try Self.backend(tls: try pki.server { $0.supportsHTTP2 = true })
        let settings = TLSClientSettings(authority: pki.authorityFile, serverName: "api.test")
        var configuration = TestGateway.configuration([backend.address])
        (configuration.upstreams[0].version, configuration.upstreams[0].tls) = (.auto, settings)
        let securities = UpstreamTLSClientTable([settings: .tls(try TLSClientContext(settings))])
        let gateway = try TestGateway(configuration, pki: try TestPKI(), securities: securities)
        #expect(try signIn(gateway).get().text == "anna")
    }

    @Test func eachUpstreamHasItsOwnSignIn() throws {
        let site = try Site()
        let client = try signIn(site.gateway)
        #expect(try client.get("/second").status == 401)
        #expect(try client.get("/second", fields: "Authorization: Negotiate ticket bob\r\n").text == "bob")
        #expect(try ["/", "/open", "/second"].map { try client.get($0).text } == ["anna", "open", "bob"])
        #expect(try site.gateway.connect().get("/open").status == 200 && site.open.connectionCount == 1)
    }

    @Test func forwardAuthServerKeepsTheSignInOfOneClient() throws {
        let site = try Site()
        let client = try signIn(site.gateway, at: "/guarded")
        #expect(try refusesOthers(site.gateway, at: "/guarded"))
        #expect(try client.get("/guarded").status == 200 && site.open.requests.last?["X-User"] == "anna")
        #expect(try client.get().status == 401)
    }

    @Test func credentialsOfARouteAuthenticateNoOtherRequest() throws {
        let site = try Site(route: "requestHeaders: { set: { Authorization: 'Negotiate ticket service' } }")
        let client = try site.gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "service") }
        #expect(site.gateway.pool.statistics.backendConnects == 3)
    }

    @Test func clientsOfATrustedProxyDoNotShareASignIn() throws {
        let site = try Site("clients: { trustedProxies: ['127.0.0.0/8'] }")
        let proxy = try site.gateway.connect()
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.1\r\n" + Self.ticket).text == "anna")
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.1\r\n").text == "anna")
        for host in 2...20 { _ = try proxy.get(fields: "X-Forwarded-For: 192.0.2.\(host)\r\n" + Self.ticket) }
        #expect(site.waitForBackendConnections(16))
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.99\r\n").status == 401)
    }

    @Test func idleSignInsLeaveConnectionsForOthers() throws {
        let limits = ConnectionLimits(clients: 64, streams: 64, backendConnections: 8, idlePerBackend: 4)
        let site = try Site(options: DataPlaneOptions(limits: limits))
        let clients = try (0..<10).map { _ in try site.gateway.connect() }
        for client in clients { #expect(try client.get(fields: Self.ticket).text == "anna") }
        #expect(try site.waitForBackendConnections(6) && clients[0].get().text == "anna")
    }

    @Test(arguments: [false, true]) func signInLastsUntilItsBackendIsDrainedOrRemoved(isRemoved: Bool) throws {
        let site = try Site()
        let (gateway, client) = (site.gateway, try signIn(site.gateway))
        var configuration = site.configuration
        configuration.upstreams[0].backends.reverse()
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == 2 })
        #expect(try client.get().text == "anna")
        if isRemoved { configuration.upstreams[0].backends.removeLast() }
        gateway.publish(configuration) { $0.address != .tcp(site.backends[0].address) }
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == 3 })
        #expect(try client.get().status == 401 && site.waitForBackendConnections(1))
    }

    @Test func handshakeEndsHereIfTheAddressMoves() throws {
        let site = try Site()
        let client = try site.gateway.connect()
        #expect(try client.get(fields: Self.start).status == 401)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\n\(Self.finish)Content-Length: 1\r\n\r\n")
        #expect(site.backends[0].waitForRequests(2))
        let idle = try site.gateway.connect()
        #expect(try idle.get("/open").status == 200)
        let departing = site.gateway.pool.announceDeparture(from: [site.gateway.address.ip])
        site.gateway.pool.depart(departing)
        #expect(site.gateway.wait { site.gateway.pool.statistics.clientConnections == 1 })
        try client.send("1")
        let response = try client.readMessage()
        #expect(response.text == "anna" && response["Connection"] == "close")
        withExtendedLifetime(idle) {}
    }

    @Test func challengePostponesACloseOnce() {
        var (session, request) = (HTTP1Session(), RequestTraits())
        (session.closesAfterResponse, request.isPersistent) = (true, true)
        let closes = (0..<2).map { _ in
            session.startRequest(request)
            session.continueHandshake()
            var exchange = Exchange(request)
            return session.forward(.none, in: &exchange).announcesClose
        }
        #expect(closes == [false, true])
    }

    @Test func http2ClientMayUseKerberosButNotNTLM() throws {
        let site = try Site()
        let client = try HTTP2TestPeer(site.gateway)
        var stream: UInt32 = 1
        func get(_ credentials: String) throws -> HTTP2TestPeer.Response {
            stream += 2
            try client.sendRequest(stream, HTTP2TestPeer.get("/", [("authorization", credentials)]))
            return try client.readResponse(stream)
        }
        let wrapped = (30...32).map {
            Base64.standard.encode([UInt8](repeating: 0x60, count: $0) + "NTLMSSP\0\u{1}".utf8)
        }
        for credentials in ["NTLM start"] + wrapped.map({ "Negotiate \($0)" }) {
            #expect(try get(credentials).reset == HTTP2ErrorCode.http11Required.rawValue)
        }
        for _ in 0..<2 { #expect(try get("Negotiate ticket anna").text == "anna") }
        #expect(site.gateway.pool.statistics.backendConnects == 1)
        #expect(try get("Basic x").status == 401 && refusesOthers(site.gateway))
    }

    @Test(arguments: [false, true]) func http2BackendConnectionIsSharedOnlyOnRequest(isKerberosPerRequest: Bool) throws
    {
        let backend = try TestBackend { socket, backend in
            let (peer, number) = (try HTTP2TestPeer(serving: socket), backend.connectionCount)
            while true { try peer.respond(try peer.readRequest(), "\(number)") }
        }
        let gateway = try TestGateway.http2(backend) { $0.upstreams[0].isKerberosPerRequest = isKerberosPerRequest }
        #expect(try gateway.connect().get(fields: Self.ticket).text == "1")
        #expect(try gateway.connect().get().text == (isKerberosPerRequest ? "1" : "2"))
    }

    @Test func kerberosPerRequestDoesNotApplyToNTLM() throws {
        let site = try Site(upstream: "kerberosPerRequest: true")
        #expect(site.configuration.upstreams[0].isKerberosPerRequest)
        #expect(try signIn(site.gateway).get().text == "anna" && refusesOthers(site.gateway))
    }
}
