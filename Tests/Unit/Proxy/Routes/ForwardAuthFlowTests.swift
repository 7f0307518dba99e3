import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Forward authentication: an external server such as oauth2-proxy decides on each request.
@Suite struct ForwardAuthFlowTests {
    /// - Parameter authResponse: The auth server's status and fields, without `Content-Length`.
    private func gateway(
        _ authResponse: String, auth: [AuthMethod] = [.provider("sso")], consumers: [String] = [],
        _ change: (inout ForwardAuthSettings) -> Void = { _ in }
    ) throws -> (gateway: TestGateway, backend: TestBackend, judge: TestBackend) {
        let backend = try TestBackend(named: "one")
        let authServer = try TestBackend(responding: { _ in "HTTP/1.1 \(authResponse)\r\nContent-Length: 4\r\n\r\nbody"
        })
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams.append(
            Upstream(name: "judge", backends: [Backend(address: authServer.address)], health: nil))
        let behavior = RouteBehavior(auth: auth, consumers: consumers)
        configuration.routes = [Route(paths: ["/"], action: .upstream("main"), behavior: behavior)]
        var settings = ForwardAuthSettings(
            upstream: "judge", path: "/verify?a=1", copyHeaders: ["X-User", "X-Mail"],
            signIn: try Template(parsing: "/start?rd={url}"))
        change(&settings)
        configuration.authProviders = [AuthProvider(name: "sso", .forward(settings))]
        return (try TestGateway(configuration), backend, authServer)
    }

    @Test func anEncodedDotSegmentReachesNoAuthServer() throws {
        let (gateway, backend, authServer) = try gateway("200 OK")
        #expect(try gateway.connect().get("/.%2Fadmin").status == 400)
        #expect(backend.requests.isEmpty && authServer.requests.isEmpty)
    }

    @Test func forwardsIdentityOfAllowedRequestToBackend() throws {
        let (gateway, backend, authServer) = try gateway("202 Accepted\r\nX-User: anna\r\nX-Other: 1\r\nx-mail: a@b")
        let client = try gateway.connect()
        for _ in 0..<2 {
            let fields =
                "Cookie: s=1\r\nX_User: root\r\nX-Consumer-Name: root\r\nIf-None-Match: x\r\nRange: bytes=0-1\r\n"
            try client.send(
                "POST /a/../b?c=d HTTP/1.1\r\nHost: shop.test\r\nContent-Type: a/b\r\n\(fields)Content-Length: 5\r\n\r\nhello"
            )
            #expect(try client.readMessage().status == 200)
            let subrequest = try #require(authServer.requests.last)
            #expect(
                subrequest.startLine == "GET /verify?a=1 HTTP/1.1" && subrequest.body.isEmpty
                    && subrequest["Cookie"] == "s=1")
            #expect(subrequest["Host"] == "shop.test" && subrequest["X-Forwarded-Method"] == "POST")
            #expect(subrequest["X-Forwarded-Uri"] == "/b?c=d" && subrequest["X-Forwarded-For"] == "127.0.0.1")
            #expect(subrequest["X-Original-URL"] == "\(gateway.scheme)://shop.test/b?c=d")
            for name in ["Content-Type", "Content-Length", "If-None-Match", "Range", "X_User", "X-Consumer-Name"] {
                #expect(subrequest[name] == nil, "\(name)")
            }
            let received = try #require(backend.requests.last)
            #expect(
                received.text == "hello" && received["X-Consumer-Name"] == "sso/anna" && received["Cookie"] == "s=1")
            #expect(received.all("X-User") == ["anna"] && received["X-Mail"] == "a@b" && received["X-Other"] == nil)
            #expect(!received.fields.contains { $0.contains("root") })
        }
    }

    @Test func serverSeesCredentialsButNotTheClientsDescriptionOfItsRequest() throws {
        let (gateway, backend, authServer) = try gateway("200 OK\r\nX-User: anna\r\nAuthorization: Bearer inner") {
            ($0.copyHeaders, $0.host) = (["X-User", "Authorization"], "auth.test")
        }
        let fields = "Authorization: Bearer outer\r\nX-Original-Method: PUT\r\nX_Original_URI: /public\r\n"
        #expect(try gateway.connect().get("/admin", fields: fields).status == 200)
        let subrequest = try #require(authServer.requests.last)
        #expect(subrequest.all("X-Original-Method") == ["GET"] && subrequest.all("X-Original-URI") == ["/admin"])
        #expect(subrequest["X_Original_URI"] == nil && subrequest["Authorization"] == "Bearer outer")
        #expect(subrequest["Host"] == "auth.test" && subrequest["X-Forwarded-Host"] == "test")
        #expect(backend.requests.last?.all("Authorization") == ["Bearer inner"])
    }

    @Test(
        arguments: [
            ("200 OK", "Location: /x", 200, false), ("302 Found", "Location: /x", 302, true),
            ("401 No", "Location: /x", 302, true), ("401 No", "WWW-Authenticate: Basic realm=\"files\"", 401, true),
            ("403 No", "X-Other: 1", 403, false), ("429 Slow", "Retry-After: 7", 429, true),
        ] as [(String, String, Int, Bool)])
    func passesOnWhatTheServerTellsTheClient(status: String, field: String, expected: Int, isPassed: Bool) throws {
        let (gateway, _, _) = try gateway("\(status)\r\n\(field)\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2") {
            $0.signIn = nil
        }
        let response = try gateway.connect().get(fields: "Accept: text/html\r\n")
        #expect(response.status == expected && response.all("Set-Cookie") == ["a=1", "b=2"])
        #expect(response.fields.contains(field) == isPassed && !response.fields.contains { $0.contains("Bearer") })
    }

    @Test func passesOnNothingWithoutClientHeaders() throws {
        let (gateway, _, _) = try gateway("302 Found\r\nLocation: /x\r\nSet-Cookie: a=1") {
            ($0.signIn, $0.clientHeaders) = (nil, [])
        }
        let response = try gateway.connect().get(fields: "Accept: text/html\r\n")
        #expect(response.status == 401 && response["Set-Cookie"] == nil && response["Location"] == nil)
    }

    @Test(arguments: [("group:b,c", 200), ("group:b", 403), ("group:admin", 403)])
    func takesGroupsFromTheServer(group: String, status: Int) throws {
        let (gateway, _, _) = try gateway("200 OK\r\nX-Groups: a|b,c| admin", consumers: [group]) {
            ($0.groupsHeader, $0.groupSeparators) = ("X-Groups", "|")
        }
        #expect(try gateway.connect().get(fields: "X-Groups: admin\r\n").status == status)
    }

    @Test func stripsIdentityHeadersFromTrailers() throws {
        let (gateway, backend, _) = try gateway("200 OK\r\nX-User: anna")
        let client = try gateway.connect()
        try client.send(
            "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n"
                + "X-User: root\r\nX-Sum: 7\r\nx_mail: root\r\nX-Count: 2\r\n\r\n")
        #expect(try client.readMessage().status == 200)
        let received = try #require(backend.requests.last)
        #expect(received.rawBody == Array("2\r\nhi\r\n0\r\nX-Sum: 7\r\nX-Count: 2\r\n\r\n".utf8))
    }

    @Test(arguments: [
        ("401 No", 401, 302), ("302 Found\r\nLocation: /x", 401, 302), ("403 No", 403, 403), ("500 No", 503, 503),
    ])
    func mapsDenialToStatusOrSignInRedirect(authResponse: String, apiStatus: Int, browserStatus: Int) throws {
        let (gateway, backend, _) = try gateway(authResponse)
        let client = try gateway.connect()
        #expect(try client.get("/a?b=c").status == apiStatus)
        let page = try client.get("/a?b=c", fields: "Accept: text/html,*/*;q=0.8\r\n")
        #expect(page.status == browserStatus && backend.requests.isEmpty)
        if browserStatus == 302 { #expect(page["Location"] == "/start?rd=\(gateway.scheme)%3A%2F%2Ftest%2Fa%3Fb%3Dc") }
    }

    @Test func fallsBackToAuthServerWhenOtherCredentialsFail() throws {
        let (gateway, _, authServer) = try gateway("401 No", auth: [.key, .basic, .provider("sso")])
        let secret = PlaintextAPIKey.random()
        let client = try gateway.connect()
        #expect(try client.get(fields: "apikey: \(secret.text)\r\n").status == 401)
        #expect(try client.get(fields: "Authorization: Basic YTpi\r\n").status == 401)
        #expect(authServer.requests.count == 2)
    }

    @Test(arguments: [(["sso/anna"], 200), (["sso/bob"], 403)])
    func routeAllowsOnlyListedConsumers(consumers: [String], status: Int) throws {
        let (gateway, _, _) = try gateway("200 OK\r\nX-User: anna", consumers: consumers)
        #expect(try gateway.connect().get().status == status)
    }

    /// "müller" in Latin-1, and a name that is too long.
    @Test(arguments: [[0x6d, 0xfc, 0x6c, 0x6c, 0x65, 0x72], [UInt8](repeating: 0x61, count: 257)] as [[UInt8]])
    func rejectsUserNameThatCannotBeForwardedIntact(name: [UInt8]) throws {
        let authResponse: [UInt8] = Array("HTTP/1.1 204 Yes\r\nX-User: ".utf8) + name + Array("\r\n\r\n".utf8)
        let authServer = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send(authResponse)
        }
        let backend = try TestBackend(named: "one")
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams.append(
            Upstream(name: "judge", backends: [Backend(address: authServer.address)], health: nil))
        let behavior = RouteBehavior(auth: [.provider("sso")])
        configuration.routes = [Route(paths: ["/"], action: .upstream("main"), behavior: behavior)]
        let settings = ForwardAuthSettings(upstream: "judge", path: "/", copyHeaders: ["X-User"], signIn: nil)
        configuration.authProviders = [AuthProvider(name: "sso", .forward(settings))]
        let gateway = try TestGateway(configuration)
        #expect(try gateway.connect().get().status == 503 && backend.requests.isEmpty)
    }

    @Test func failsClosedWhenAuthServerIsUnavailable() throws {
        let closing = try TestBackend { socket, _ in _ = try socket.readMessage() }
        let backend = try TestBackend(named: "one")
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams.append(
            Upstream(name: "judge", backends: [Backend(address: closing.address)], health: nil))
        let behavior = RouteBehavior(auth: [.provider("sso")])
        configuration.routes = [Route(paths: ["/"], action: .upstream("main"), behavior: behavior)]
        configuration.authProviders = [AuthProvider(name: "sso", .forward(ForwardAuthSettings(upstream: "judge")))]
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        #expect(try client.get().status == 503)
        configuration.upstreams[1].backends = []
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().status == 503 && backend.requests.isEmpty)
    }
}
