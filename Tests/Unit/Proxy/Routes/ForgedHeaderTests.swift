import Configuration
import Glibc
import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// Sends every header that the gateway sets or removes to every feature that reads headers.
@Suite struct ForgedHeaderTests {
    enum Peer: CaseIterable {
        case client, http2Client, trustedProxy
    }

    private typealias Fields = [(String, String)]

    private static let providers = """
        authProviders: [{ name: 'sso', type: 'forward', path: '/', upstream: 'sso', copyHeaders: ['X-Mail'], groupsHeader: 'X-Teams' }]
        """
    /// The client states these, and the gateway at most rewrites them. Only their other spellings are forgeries.
    private static let clientFields: Set<KnownField> = [
        .host, .connection, .contentLength, .transferEncoding, .expect, .date, .maxForwards,
    ]

    private let backend: TestBackend
    private let authServer: TestBackend

    init() throws {
        backend = try TestBackend(responding: { request in
            let vary = request["X-Vary"].map { "Vary: \($0)\r\n" } ?? ""
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\n\(vary)Content-Length: 0\r\n\r\n"
        })
        authServer = try TestBackend(named: "sso")
    }

    private static func kind(_ name: String) -> KnownField {
        let bytes = Array(name.utf8)
        return .classifyToken(bytes.span.bytes, HeadByteRange(offset: 0, count: bytes.count))
    }

    /// Reads the names from the parser's source, so that a new one is tested without anybody listing it here.
    private static func parsedNames() throws -> [String] {
        let root = "/" + #filePath.split(separator: "/").dropLast(5).joined(separator: "/")
        var names: Set<String> = []
        for source in ["KnownField+Classify", "ProxyAssertedField"] {
            let file = try #require(fopen("\(root)/Sources/Gateway/HTTP/Parse/\(source).swift", "r"))
            defer { fclose(file) }
            var bytes = [UInt8](repeating: 0, count: 1 << 16)
            let count = fread(&bytes, 1, bytes.count, file)
            let literals = bytes[..<count].split(separator: 0x22).filter {
                $0.allSatisfy(ASCIICharacterSet.token.contains)
            }
            // A literal that ends with a hyphen is a prefix.
            names.formUnion(literals.map { String(decoding: $0, as: UTF8.self) + ($0.last == 0x2d ? "user" : "") })
        }
        let kinds = Set((0...UInt8.max).compactMap(KnownField.init))
        #expect(kinds.subtracting(names.map(kind)) == [.unknown, .lookalike, .dropped])
        return names.sorted()
    }

    private func load(_ routes: String, _ rest: String = "") throws -> LoadedConfiguration<GatewayConfiguration> {
        let upstreams = [("main", backend), ("sso", authServer)].map {
            "{ name: '\($0)', backends: ['\($1.address)'], timeouts: { connect: '20s' } }"
        }
        let text = """
            { listeners: [{ name: "http", port: 80 }, { name: "internal", port: 9000 }], routes: [\(routes)],
              upstreams: [\(upstreams.joined(separator: ","))], \(Self.providers), \(rest) }
            """
        // A condition on a proxy's list of addresses is unsafe, but a file that has one is still served.
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .change)
    }

    private func get(_ path: String, _ fields: Fields, from peer: Peer = .client, _ gateway: TestGateway) throws -> (
        status: Int, text: String
    ) {
        guard peer == .http2Client else {
            let response = try gateway.connect().get(path, fields: fields.map { "\($0): \($1)\r\n" }.joined())
            return (response.status, response.text)
        }
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get(path, fields))
        let response = try client.readResponse(1)
        return (response.status, response.text)
    }

    /// Returns the features on which the value of a header has an effect.
    private func readers(of name: String, isNominated: Bool = false, isKept: Bool = false, from peer: Peer) throws
        -> Set<String>
    {
        let configuration = try load(
            """
            { path: '/', upstream: 'main' },
            { path: '/match', match: { headers: { '\(name)': { prefix: 'forged' } } }, respond: { status: 202 } },
            { path: '/placeholder', respond: { body: '{header}[\(name)]' } },
            { path: '/auth', upstream: 'main', auth: ['sso'] },
            { path: '/limit', upstream: 'main', rateLimits: ['once'] },
            { path: '/key', upstream: 'main', cache: true },
            { path: '/vary', upstream: 'main', cache: true, requestHeaders: { set: { 'X-Vary': '\(name)' } } }
            """,
            "rateLimits: [{ name: 'once', requests: 1, per: '1h' }],"
                + (isKept ? "routeDefaults: { requestHeaders: { keep: ['\(name)'] } }," : "")
                + (peer == .trustedProxy ? "clients: { trustedProxies: ['127.0.0.0/8'] }" : "")
        ).value.keyed(by: name)
        let gateway = try TestGateway(configuration, acceptsHTTP2: true)
        func fields(_ value: String) -> Fields { [(name, value)] + (isNominated ? [("connection", name)] : []) }
        func send(_ path: String, _ value: String = "forged") throws -> (status: Int, text: String) {
            try get(path, fields(value), from: peer, gateway)
        }
        func arrives(at server: TestBackend, by path: String) throws -> Bool {
            try #require(try send(path).status == 200, "\(name) at \(path)")
            return try #require(server.requests.last).fields.contains { $0.contains("forged") }
        }
        /// Whether a new value gets a request to the backend where a repeated one does not.
        func separatesRequests(to path: String) throws -> Bool {
            let forwarded = try ["forged", "forged", "forged2"].map { value in
                let before = backend.requests.count
                _ = try send(path, value)
                return backend.requests.count > before
            }
            return forwarded == [true, false, true]
        }
        func explain(_ path: String) throws -> ExplanationDocument {
            let request = RequestToExplain(
                method: "GET", url: "http://test" + path, headers: fields("forged").map { "\($0): \($1)" },
                client: gateway.address.ip)
            return try ExplanationDocument(of: request, in: configuration) { _ in ["\(backend.address)"] }
        }
        var effects: [String: Bool] = [:]
        effects["backend"] = try arrives(at: backend, by: "/")
        effects["auth"] = try arrives(at: authServer, by: "/auth")
        effects["condition"] = try send("/match").status == 202
        effects["placeholder"] = try send("/placeholder").text.contains("forged")
        effects["explained route"] = try explain("/match").status == 202
        effects["explained head"] = try explain("/").head?.contains { $0.contains("forged") }
        for path in ["limit", "key", "vary"] { effects[path] = try separatesRequests(to: "/" + path) }
        return Set(effects.filter(\.value).keys)
    }

    @Test(arguments: Peer.allCases) func forgedValueHasNoEffect(peer: Peer) throws {
        #expect(try readers(of: "x-ordinary", from: peer).count == 9)
        if peer != .http2Client { #expect(try readers(of: "x-ordinary", isNominated: true, from: peer) == []) }
        let file = try load("{ path: '/', upstream: 'main' }").value
        let requestID = file.tracing.requestIDField.lowercased()
        let names =
            try Self.parsedNames() + [requestID] + file.authProviders.flatMap(\.identityHeaders).map { $0.lowercased() }
        let proxyFields: Set<KnownField> = [.proxyAsserted, .forwardedFor, .forwardedProto, .forwardedHost]
        let invalidInHTTP2: Set<KnownField> = [.te, .upgrade, .keepAlive, .proxyConnection]
        for (index, name) in names.enumerated() where isOptimizedBuild || index.isMultiple(of: 8) {
            let kind = Self.kind(name)
            if name.contains("-") {
                #expect(try readers(of: name.replacing("-", with: "_"), from: peer) == [], "\(name)")
            }
            if Self.clientFields.contains(kind) || peer == .http2Client && invalidInHTTP2.contains(kind) { continue }
            let found = try readers(of: name, from: peer)
            if peer == .trustedProxy,
                proxyFields.contains(kind) && (kind != .proxyAsserted || !ProxyAssertedField.needsKeep(name))
                    || name == requestID
            {
                #expect(
                    found.isSuperset(of: [
                        "backend", "condition", "placeholder", "limit", "explained route", "explained head",
                    ]), "\(name)")
                #expect(try readers(of: name, isNominated: true, from: peer) == [], "\(name)")
            } else {
                #expect(found == [], "\(name)")
            }
        }
    }

    @Test(arguments: ["x-forwarded-user", "remote-user", "x-consumer-name", "x-original-url", "x-rewrite-url"])
    func identityOrPathNeedsBothATrustedProxyAndKeep(name: String) throws {
        #expect(try readers(of: name, from: .trustedProxy) == [])
        #expect(try readers(of: name, isKept: true, from: .client) == [])
        #expect(
            try readers(of: name, isKept: true, from: .trustedProxy).isSuperset(of: [
                "backend", "condition", "placeholder", "limit", "explained route", "explained head",
            ]))
    }

    @Test(arguments: ["respond: { status: 403 }", "redirect: { to: '/a' }", "files: '/srv'"])
    func routeWithoutBackendTakesOnlyKeep(action: String) throws {
        let (keep, both) = (
            "requestHeaders: { keep: ['Remote-User'] }", "requestHeaders: { keep: ['Remote-User'], remove: ['A'] }"
        )
        for file in try [
            load("{ path: '/', \(action), \(keep) }"), load("{ path: '/', \(action) }", "routeDefaults: { \(both) }"),
        ] {
            #expect(file.value.routes[0].behavior.requestHeaders == HeaderEdits(keep: ["Remote-User"]))
        }
        #expect(throws: (any Error).self) { try load("{ path: '/', \(action), \(both) }") }
    }

    @Test func keepingTheConsumerDoesNotOverrideAuthentication() throws {
        let file = try load(
            "{ path: '/', upstream: 'main', auth: ['sso'], requestHeaders: { keep: ['X-Consumer-Name'] } }",
            "clients: { trustedProxies: ['127.0.0.0/8'] }")
        #expect(try get("/", [("X-Consumer-Name", "forged")], TestGateway(file.value)).status == 200)
        #expect(backend.requests.last?.all("X-Consumer-Name") == ["sso"])
    }

    @Test(arguments: [true, false]) func validationNamesAMissingKeep(isKept: Bool) throws {
        let file = try load(
            """
            { path: '/', upstream: 'main', match: { headers: { 'Remote-User': 'a' } }, rateLimits: ['user'],
              requestHeaders: { keep: [\(isKept ? "'remote-user'" : "")] } }
            """,
            """
            clients: { trustedProxies: ['127.0.0.0/8'] },
            rateLimits: [{ name: 'user', requests: 1 }]
            """)
        var keyed = file.value
        keyed.rateLimits[0].keySource = .header("Remote-User")
        let warnings = file.warnings.map(\.description) + keyed.strippedRateLimitHeaderWarnings
        #expect(warnings.count { $0.contains("may relay that header") } == (isKept ? 0 : 2), "\(warnings)")
    }

    @Test func forgedAddressesAndRemovedCookiesChooseNoBackend() throws {
        let (one, two) = (try TestBackend(named: "one"), try TestBackend(named: "two"))
        let backends = "backends: ['\(one.address)', '\(two.address)'], timeouts: { connect: '20s' }"
        let split = "split: [{ upstream: '\(one.address)' }, { upstream: '\(two.address)' }]"
        var file = try RouteFile.read(
            """
            { path: '/cookie', \(split) }, { path: '/split', \(split) },
            { path: '/hash', upstream: 'hash' }, { path: '/sticky', upstream: 'sticky' },
            { path: '/', respond: { body: '{cookie}[a]' } }, { path: '/', match: { cookies: { a: true } }, respond: { body: 'a' } }
            """,
            """
            upstreams: [{ name: 'hash', \(backends), algorithm: 'ip-hash' },
              { name: 'sticky', \(backends), sticky: { secret: '0123456789abcdef0123456789abcdef' } }]
            """)
        file.routes[0].splitCookie = "group"
        let gateway = try TestGateway(file)
        let names = try Self.parsedNames().filter { !Self.clientFields.contains(Self.kind($0)) }
        for path in ["/split", "/hash"] {
            let chosen = try (1...16).map { host in
                try get(path, names.map { ($0, ($0 == "forwarded" ? "for=" : "") + "10.0.\(host).1") }, gateway).text
            }
            #expect(Set(chosen).count == 1, "\(path)")
        }
        let client = try gateway.connect()
        for path in ["/cookie", "/sticky"] {
            let cookie = try #require(try client.get(path)["Set-Cookie"]).prefix { $0 != ";" }
            #expect(try client.get(path, fields: "Cookie: \(cookie)\r\n")["Set-Cookie"] == nil)
            #expect(try client.get(path, fields: "Cookie: \(cookie)\r\nConnection: cookie\r\n")["Set-Cookie"] != nil)
        }
        #expect(try get("/", [("Cookie", "a=1")], gateway).text == "a")
        #expect(try get("/", [("Cookie", "a=1"), ("Connection", "cookie")], gateway).text == "")
    }

    @Test func readersSeeTheVerifiedValues() throws {
        let (pki, name) = (try TestPKI(), "X-Client-Certificate-Subject")
        try pki.issue("client", for: [])
        let file = try load(
            """
            { path: '/', upstream: 'main', auth: ['sso'], requestHeaders: { set: { Copy: '{header}[\(name)]' } },
              match: { headers: { '\(name)': { regex: '.*CN=.*' }, 'X-Real-IP': '127.0.0.1', 'X-Forwarded-Proto': 'https' } } }
            """)
        let gateway = try TestGateway(file.value, pki: pki)
        var settings = ListenerSettingsMap()
        settings.set(
            try pki.settings { $0.clientCertificates = .init(authority: pki.authorityFile, mode: .optional) }, port: 0)
        gateway.pool.setSettings(settings)
        let (_, address) = try gateway.pool.addListener(try #require(SocketAddress("127.0.0.1:0")))
        for (certificate, status) in [(nil, 404), ("client", 200)] as [(String?, Int)] {
            let client = try TestSocket(to: address)
            try client.startTLS(TLSTestPeer(try pki.client(certificate: certificate)))
            #expect(try client.get(fields: "\(name): CN=forged\r\nConnection: X-Real-IP\r\n").status == status)
        }
        let (received, checked) = (try #require(backend.requests.last), try #require(authServer.requests.last))
        #expect(received[name]?.contains("forged") == false && received["Copy"] == received[name])
        for name in [name, "X-Request-Id"] { #expect(checked.all(name) == received.all(name)) }
    }

    @Test func conditionsSeeUpgradesAndHeadersThatTheRouteKeepsOrRemoves() throws {
        let fields = [("X-Mail", "a"), ("X-Secret", "b"), ("Upgrade", "websocket"), ("Connection", "Upgrade")]
        let conditions = fields.map { "'\($0)': '\($1)'" }.joined(separator: ",")
        let file = try load(
            """
            { path: '/', upstream: 'main', match: { headers: { \(conditions) } },
              requestHeaders: { keep: ['X-Mail'], remove: ['X-Secret'] } }
            """)
        let gateway = try TestGateway(file.value)
        #expect(file.warnings.isEmpty)
        #expect(try get("/", fields, gateway).status == 200)
    }

    @Test(arguments: [
        ("match: { headers: { x_mail: 'a' } }", "only authentication"),
        ("auth: ['key'], match: { headers: { 'X-Consumer-Name': 'a' } }", "only authentication"),
        ("auth: ['sso'], requestHeaders: { set: { A: '{header}[X-Mail]' } }", "only authentication"),
        ("match: { headers: { 'X-Forwarded-User': 'a' } }", "only trusted proxies"),
        ("match: { headers: { 'X-Client-Certificate-Subject': 'a' } }", "no listener asks"),
        ("match: { headers: { X_Real_IP: 'a' } }", "with hyphens"),
        ("match: { headers: { 'X-Forwarded-For': false } }", "always sees a value"),
        ("match: { headers: { 'X-Forwarded-Proto': 'http' } }", "terminates TLS"),
        ("match: { headers: { 'X-Request-Id': 'a' } }", "random ID"),
    ])
    func validationWarnsOfValuesThatCannotOccur(settings: String, warning: String) throws {
        let warnings = try load("{ path: '/', upstream: 'main', \(settings) }").warnings
        #expect(warnings.contains { $0.description.contains(warning) }, "\(warnings)")
    }
}

extension GatewayConfiguration {
    /// Makes a header the key of the rate limit and of the cache at `/key`, even if the schema would refuse its name.
    fileprivate func keyed(by name: String) -> GatewayConfiguration {
        var file = self
        file.rateLimits[0].keySource = .header(name)
        for index in routes.indices where routes[index].paths == ["/key"] {
            file.routes[index].behavior.cache?.key.headers = [name]
        }
        return file
    }
}
