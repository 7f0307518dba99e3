import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing
import VirtualIP

@testable import GatewayTestKit

/// Changes of access rules end the open connections that they no longer admit, and no others.
@Suite struct OpenAdmissionTests {
    enum Place: CaseIterable {
        case worker, migrated, replacedProcess
    }

    /// The keys of the route `/app` before and after a change, and the client's credential.
    struct Change: CustomTestStringConvertible {
        var field: String = "A: b"
        var from: String = ""
        var to: String?
        var addedRoute: String?
        var consumer: APIConsumerChange.Change?

        var testDescription: String { "\(field.prefix(20)) \(from) -> \(to ?? addedRoute ?? "a changed consumer")" }
    }

    private static let virtualAddress = IPAddress("127.0.0.9")!
    private static let keys = [PlaintextAPIKey.random(), PlaintextAPIKey.random()]
    private static let password = PasswordHash(of: "b")!
    private static let key = "apikey: \(keys[0].text)"
    private static let basic = "Authorization: Basic YTpi"
    private static let bearer = "Authorization: Bearer " + TestIssuer().token(#""sub": "anna", "groups": ["staff"]"#)

    private static let ending: [Change] = [
        Change(field: key, from: "auth: ['key']", consumer: .removeKey(id: keys[0].id)),
        Change(field: key, from: "auth: ['key']", consumer: .remove),
        Change(field: key, from: "auth: ['key'], consumers: ['group:staff']", consumer: .put(groups: [])),
        Change(field: key, from: "auth: ['key', 'own']", to: "auth: ['own']"),
        Change(field: basic, from: "auth: ['basic']", consumer: .setPassword(PasswordHash(of: "c")!)),
        Change(field: basic, from: "auth: ['key', 'basic']", to: "auth: ['key']"),
        Change(field: bearer, from: "auth: ['tokens']", to: "auth: ['key']"),
        Change(field: bearer, from: "auth: ['tokens']", to: "auth: ['tokens'], consumers: ['group:ops']"),
        Change(to: "name: 'renamed', auth: ['key']"),
        Change(from: "name: 'a'", to: "name: 'a', match: { clients: ['10.0.0.0/8'] }"),
        Change(
            field: key, from: "auth: ['key']", addedRoute: "path: '/app/live', respond: { status: 503 }",
            consumer: .remove),
        Change(from: "match: { clients: ['127.0.0.0/8'] }", to: "match: { clients: ['10.0.0.0/8'] }"),
        Change(to: "name: 'new', match: { clients: ['10.0.0.0/8'] }"),
        Change(to: "deny: ['127.0.0.0/8']"),
        Change(from: "match: { headers: { A: 'b' } }", to: "match: { headers: { A: 'b' } }, allow: ['10.0.0.0/8']"),
        Change(addedRoute: "path: '/app/live', upstream: 'main', auth: ['key']"),
        Change(addedRoute: "path: '/app/live', respond: { status: 403 }"),
    ]

    private static let harmless: [Change] = [
        Change(field: key, from: "auth: ['key']", consumer: .removeKey(id: keys[1].id)),
        Change(field: key, from: "auth: ['key']", to: "", consumer: .remove),
        Change(field: "X-Own: \(keys[0].text)", from: "auth: ['key', 'own']", to: "auth: ['own']"),
        Change(field: basic, from: "auth: ['basic']", to: "name: 'renamed', auth: ['basic'], consumers: ['a']"),
        Change(field: bearer, from: "auth: ['tokens']", to: "auth: ['tokens'], consumers: ['group:staff']"),
        Change(to: "deny: ['10.0.0.0/8']"),
        Change(to: "host: 'elsewhere'"),
        Change(to: "pathType: 'exact'"),
        Change(to: "host: 'elsewhere'", addedRoute: "path: '/', upstream: 'main', match: { clients: ['10.0.0.0/8'] }"),
        Change(to: "match: { clients: ['127.0.0.0/8'] }"),
        Change(to: "auth: ['key']", addedRoute: "path: '/app/live', upstream: 'main'"),
        Change(from: "match: { headers: { A: 'b' } }", addedRoute: "path: '/', upstream: 'main', auth: ['key']"),
        Change(addedRoute: "path: '/app/live', respond: { status: 503 }"),
    ]

    /// Echoes after an upgrade, never answers `/app/poll`, and never ends other responses.
    private let backend: TestBackend

    init() throws {
        backend = try TestBackend { socket, _ in
            let head = String(decoding: try socket.readBytes(through: "\r\n\r\n"), as: UTF8.self)
            if head.contains("websocket") {
                try socket.send("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            } else if !head.contains("/app/poll") {
                try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            }
            while true { try socket.send(try socket.readBytes(through: "\n")) }
        }
    }

    private func configuration(_ keys: String, adding routes: [String] = [], audiences: [String] = []) throws
        -> GatewayConfiguration
    {
        let all: [String] = ["path: '/app', upstream: 'main', \(keys)"] + routes
        var configuration = try RouteFile.read(
            all.map { "{ \($0) }" }.joined(separator: ", "),
            """
            upstreams: [{ name: 'main', backends: ['\(backend.address)'], timeouts: { connect: '20s' } }],
            authProviders: [{ name: 'tokens', type: 'key', header: 'X' }, { name: 'own', type: 'key', header: 'X-Own' }]
            """)
        var settings = JWTSettings(keys: .inline(TestIssuer().keys), algorithms: [.hs256], groupsClaim: "groups")
        settings.audiences = audiences
        configuration.authProviders[0] = AuthProvider(name: "tokens", .jwt(settings))
        configuration.virtualAddresses = [Self.virtualAddress]
        configuration.upstreams[0].sourceAddress = .virtual
        return configuration
    }

    private func consumers(after change: APIConsumerChange.Change? = nil) -> APIConsumerDirectory {
        let initial: [APIConsumerChange.Change?] = [
            .put(groups: ["staff"]), .add(Self.keys[0]), .add(Self.keys[1]), .setPassword(Self.password), change,
        ]
        return APIConsumerDirectory(.after(initial.compactMap(\.self).map { (name: "a", change: $0) }))
    }

    private func gateway(_ configuration: GatewayConfiguration, pki: TestPKI? = nil) throws -> TestGateway {
        let gateway = try TestGateway(
            configuration, pki: pki, at: SocketAddress(ip: Self.virtualAddress, port: 0), acceptsHTTP2: true)
        gateway.publish(configuration, consumers: consumers())
        try #require(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        return gateway
    }

    private func openWebSocket(_ gateway: TestGateway, _ path: String, _ field: String) throws -> TestSocket {
        let client = try gateway.connect()
        let response = try client.get(path, fields: "Connection: Upgrade\r\nUpgrade: websocket\r\n\(field)\r\n")
        try #require(response.status == 101)
        return client
    }

    /// Returns the gateway that learns of changes once the connection is in this place.
    private func move(from gateway: TestGateway, to place: Place) throws -> TestGateway {
        if place == .replacedProcess { return try self.gateway(configuration("")) }
        if place == .migrated {
            for _ in 0..<2 {
                gateway.pool.adoptTunnels(try gateway.takeTunnel(at: Self.virtualAddress))
                try #require(gateway.wait { gateway.activeRequests(backend.address) == 1 })
            }
        }
        return gateway
    }

    /// Waits until `count` connections are left, and meanwhile stands in for the messages between two processes.
    private func wait(for count: Int, in gateway: TestGateway, judgedBy current: TestGateway) -> Bool {
        let admissions = gateway.pool.admissions
        if current !== gateway { admissions.collect() }
        return gateway.wait {
            admissions.end(current.pool.admissions.judge(admissions.takeUnjudged()).ended)
            return gateway.activeRequests(backend.address) == count
        }
    }

    private func apply(_ change: Change, to gateway: TestGateway, adding route: String? = nil) throws {
        let routes: [String] = [change.addedRoute, route].compactMap(\.self)
        gateway.publish(
            try configuration(change.to ?? change.from, adding: routes), consumers: consumers(after: change.consumer))
    }

    @Test(arguments: ending, Place.allCases) func endsAWebSocket(change: Change, place: Place) throws {
        let gateway = try gateway(configuration(change.from))
        let client = try openWebSocket(gateway, "/app/live", change.field)
        let current = try move(from: gateway, to: place)
        #expect(try client.exchange("before") == "before")
        try apply(change, to: current)
        #expect(wait(for: 0, in: gateway, judgedBy: current))
        #expect(throws: TestSocket.TransferError.reset) { try client.readLine() }
    }

    /// The end of a second WebSocket shows that the sweep has run.
    @Test(arguments: harmless, Place.allCases) func keepsAWebSocket(change: Change, place: Place) throws {
        let other = "path: '/other', upstream: 'main'"
        let gateway = try gateway(configuration(change.from, adding: [other]))
        let client = try openWebSocket(gateway, "/app/live", change.field)
        let current = try move(from: gateway, to: place)
        let second = try openWebSocket(gateway, "/other", "A: b")
        try apply(change, to: current, adding: other + ", auth: ['key']")
        #expect(wait(for: 1, in: gateway, judgedBy: current))
        #expect(throws: TestSocket.TransferError.reset) { try second.readLine() }
        #expect(try client.exchange("after") == "after")
    }

    @Test func endsAWebSocketThatWasOnItsWay() throws {
        let gateway = try gateway(configuration(""))
        let client = try openWebSocket(gateway, "/app", "A: b")
        let tunnels = try gateway.takeTunnel(at: Self.virtualAddress)
        gateway.publish(try configuration("auth: ['key']"))
        try gateway.poll {
            try gateway.connect().get("/app", fields: "Connection: Upgrade\r\nUpgrade: websocket\r\n").status == 401
        }
        gateway.pool.adoptTunnels(tunnels)
        #expect(throws: TestSocket.TransferError.reset) { try client.readLine() }
    }

    @Test(arguments: [key, basic, bearer]) func survivesDamagedAdmissions(field: String) throws {
        let gateway = try gateway(configuration("auth: ['key', 'basic', 'tokens']"))
        let client = try openWebSocket(gateway, "/app", field)
        let tunnel = try #require(try gateway.takeTunnel(at: Self.virtualAddress).first)
        withExtendedLifetime(client) { tunnel.reset() }
        let bytes = tunnel.origin.admission
        #expect(!String(decoding: bytes, as: UTF8.self).contains(field.suffix(4)), "the credential stays behind")
        var random = RandomSource(seed: 1)
        let damaged = (0..<500).map { _ in
            var copy = bytes
            copy[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256))
            return copy
        }
        #expect(!gateway.pool.admissions.judge(damaged).ended.isEmpty)
        #expect(gateway.pool.admissions.judge(bytes.indices.map { Array(bytes[...$0]) }).ended.isEmpty)
    }

    @Test(arguments: [Place.worker, .replacedProcess]) func verifiesATokenAgainForAChangedProvider(place: Place) throws
    {
        let gateway = try gateway(configuration("auth: ['tokens']"))
        let clients = try ["shop", "blog"].map { audience in
            let token = TestIssuer().token("\"sub\": \"anna\", \"aud\": \"\(audience)\"")
            return try openWebSocket(gateway, "/app", "Authorization: Bearer \(token)")
        }
        let current = try move(from: gateway, to: place)
        current.publish(try configuration("auth: ['tokens']", audiences: ["shop"]))
        #expect(wait(for: 1, in: gateway, judgedBy: current))
        #expect(try clients[0].exchange("after") == "after")
    }

    @Test(arguments: Place.allCases) func endsAWebSocketWhenCertificatesBecomeRequired(place: Place) throws {
        let pki = try TestPKI()
        let gateway = try gateway(configuration(""), pki: pki)
        let client = try openWebSocket(gateway, "/app", "A: b")
        let current = try move(from: gateway, to: place)
        var settings = ListenerSettingsMap()
        settings.set(
            try pki.settings { $0.clientCertificates = .init(authority: pki.authorityFile, mode: .required) }, port: 0)
        current.pool.setSettings(settings)
        #expect(wait(for: 0, in: gateway, judgedBy: current))
        #expect(throws: (any Error).self) { try client.exchange("after") }
    }

    /// Idle connections fill the first turn of the sweep, and the streams have outlived their routing table.
    @Test func endsStreamsButNotTheirHTTP2Connection() throws {
        let configuration = try configuration("auth: ['key']")
        let gateway = try gateway(configuration)
        let idle = try (0..<130).map { _ in try gateway.connect() }
        let client = try HTTP2TestPeer(gateway)
        let key = ("apikey", Self.keys[0].text)
        try client.sendRequest(1, HTTP2TestPeer.get("/app/events", [key]))
        _ = try client.inflate(client.next(.headers, on: 1))
        try client.sendRequest(
            3, HTTP2TestPeer.post("/app/call", [key, ("te", "trailers"), ("content-type", "application/grpc")]))
        _ = try client.inflate(client.next(.headers, on: 3))
        try client.sendRequest(5, HTTP2TestPeer.get("/app/poll", [key]))
        try client.sendRequest(7, HTTP2TestPeer.get("/app/poll", [("apikey", Self.keys[1].text)]))
        try #require(gateway.wait { gateway.activeRequests(backend.address) == 4 })
        for _ in 0..<2 { gateway.publish(configuration, consumers: consumers()) }
        gateway.publish(configuration, consumers: consumers(after: .removeKey(id: Self.keys[0].id)))
        _ = try client.next(.reset, on: 1)
        #expect(try client.inflate(client.next(.headers, on: 3)).first?.value == "7")
        #expect(try client.inflate(client.next(.headers, on: 5)).first?.value == "403")
        #expect(gateway.activeRequests(backend.address) == 1)
        withExtendedLifetime(idle) {}
    }

    @Test func endsATCPConnectionThatItsListenerDenies() throws {
        let echo = try TestBackend.echoing()
        var configuration = TCPGateway.configuration([echo.address])
        let gateway = try TCPGateway(configuration)
        gateway.base.publish(configuration)
        let client = try gateway.connect()
        #expect(try client.exchange("before") == "before")
        configuration.listeners[0].forwarding?.deny = [IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!]
        gateway.base.publish(configuration)
        #expect(gateway.hasEnded(.accessRevoked))
        #expect(throws: TestSocket.TransferError.reset) { try client.readLine() }
    }
}
