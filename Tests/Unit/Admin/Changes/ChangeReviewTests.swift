import Admin
import Control
import Model
import Posix
import Raft
import State
import Testing

private let gatewayFile = """
    { virtualAddresses: ['192.0.2.10', '192.0.2.11'], TOP
      listeners: [{ name: 'web', port: 80 }, { name: 'sql', port: 5432, forwardTo: 'db' }, LISTENER],
      rateLimits: [{ name: 'api', requests: 100, per: '1s' }, { name: 'login', requests: 5, per: '1m' }],
      routes: [ROUTE
        { host: 'shop.test', path: '/', upstream: 'app', SHOP },
        { host: 'shop.test', path: '/', match: { headers: { 'X-Beta': '1' } }, upstream: 'api' },
        { host: 'shop.test', path: '/admin', upstream: 'app', allow: ['10.1.0.0/16'], auth: ['basic'] },
        { host: 'shop.test', path: '/.git', respond: { status: 403 } },
        { host: 'shop.test', path: '/v1', upstream: 'api', rewrite: { replacePrefix: '/' }, rateLimits: ['api'] },
        { host: 'api.test', path: '/users/{id}', upstream: 'api', auth: ['key'], consumers: ['group:staff'] },
        { host: 'blog.test', path: '/', upstream: 'api' }],
      upstreams: [UPSTREAM
        { name: 'app', backends: ['10.0.0.1:80', '10.0.0.2:80', '10.0.0.3:80'], APP },
        { name: 'api', backends: ['10.0.1.1:80'] },
        { name: 'idle', backends: [] },
        { name: 'db', algorithm: 'failover', backends: ['10.0.2.1:5432', '10.0.2.2:5432'] }] }
    """

/// Each change replaces some text of the gateway file. The words in capitals mark places for insertions.
@Suite struct ChangeReviewTests {
    private var cluster: ChangedCluster

    init() throws {
        cluster = try ChangedCluster(Self.files(gatewayFile))
        try cluster.set(BackendKey(upstream: "app", address: SocketAddress("10.0.0.3:80")!), to: .disabled)
        try cluster.select(BackendKey(upstream: "db", address: SocketAddress("10.0.2.2:5432")!))
    }

    private static func files(_ text: String) -> [String: String] {
        ["main": ["TOP", "LISTENER", "ROUTE", "SHOP", "UPSTREAM", "APP"].reduce(text) { $0.replacing($1, with: "") }]
    }

    private func difference(_ old: String, _ new: String) throws -> ConfigurationDifference {
        try #require(gatewayFile.contains(old))
        return try cluster.difference(Self.files(gatewayFile.replacing(old, with: new)))
    }

    /// The backends listen on the ports 80 and 5432 without TLS, and do not have the page `/helth`.
    private func review(_ old: String, _ new: String) throws -> ChangeReview {
        let difference = try difference(old, new)
        let results = ProbePlan(difference).backends.map(\.upstream).flatMap { upstream in
            upstream.backends.map { backend in
                let isOpen = [80, 5432].contains(backend.address.socketAddress?.port)
                let passes = isOpen && upstream.tls == nil && upstream.health?.probe != .http(.init(path: "/helth"))
                return ProbeResult("\(backend.address)", of: upstream.name, failure: passes ? nil : "refused")
            }
        }
        return ChangeReview(
            of: .configuration(difference, ProbeReport(results: ["gw1": results])), at: ChangedCluster.time)
    }

    private static let everydayChanges: [(String, String)] = [
        ("TOP", "/* a comment */"),
        ("TOP", "routeDefaults: { securityHeaders: true },"),
        ("TOP", "clients: { trustedProxies: ['10.9.0.0/24'] },"),
        ("TOP", "clients: { timeouts: { write: '30s' } },"),
        ("'192.0.2.11'", "'192.0.2.12', '192.0.2.11'"),
        ("LISTENER", "{ name: 'internal', port: 81 }"),
        ("'web'", "'http'"),
        ("requests: 100", "requests: 50"),
        ("requests: 100", "requests: 1000"),
        ("ROUTE", "{ host: 'new.test', path: '/', upstream: 'api' },"),
        ("ROUTE", "{ host: 'shop.test', path: '/search', upstream: 'api' },"),
        ("ROUTE", "{ host: 'shop.test', path: '/staff', upstream: 'app', auth: ['basic'] },"),
        ("ROUTE", "{ host: 'shop.test', path: '/login', upstream: 'app', rateLimits: ['login'] },"),
        ("ROUTE", "{ host: 'shop.test', path: '/.env', respond: { status: 404 } },"),
        ("ROUTE", "{ host: 'www.shop.test', path: '/', redirect: { to: 'http://shop.test{path}' } },"),
        ("ROUTE", "{ path: '/', respond: { status: 404 } },"),
        ("{ host: 'shop.test', path: '/', match: { headers: { 'X-Beta': '1' } }, upstream: 'api' },", ""),
        ("'blog.test'", "'*.test'"),
        ("'X-Beta': '1' } }, upstream: 'api'", "'X-Beta': '1' } }, upstream: 'app'"),
        ("{id}", "{user}"),
        ("SHOP", "name: 'shop'"),
        ("SHOP", "compression: {}"),
        ("SHOP", "cache: {}"),
        ("SHOP", "responseHeaders: { set: { 'X-Team': 'shop' } }"),
        ("SHOP", "deny: ['203.0.113.0/24']"),
        ("SHOP", "rateLimits: ['api']"),
        ("SHOP", "timeouts: { response: '5s' }"),
        ("'10.1.0.0/16'", "'10.1.0.0/16', '10.2.0.0/16'"),
        ("'10.1.0.0/16'", "'10.0.0.0/8'"),
        ("['basic']", "['basic', 'key']"),
        ("'group:staff'", "'group:staff', 'anna'"),
        ("UPSTREAM", "{ name: 'next', backends: ['10.0.3.1:80'] },"),
        ("{ name: 'idle', backends: [] },", ""),
        ("'api'", "'service'"),
        ("'10.0.0.1:80',", ""),
        ("'10.0.1.1:80'", "'10.0.1.2:80'"),
        ("'10.0.1.1:80'", "'10.0.1.1:80', '10.0.1.2:80'"),
        ("'10.0.0.1:80'", "{ address: '10.0.0.1:80', weight: 3 }"),
        ("'10.0.2.1:5432'", "'10.0.2.3:5432'"),
        ("APP", "health: '/health'"),
        ("APP", "algorithm: 'least-connections'"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: 'http://shop.test/blog{path}' }"),
        ("ROUTE", "{ host: 'shop.test', path: '/a', pathType: 'exact', redirect: { to: '/a/' } },"),
        ("ROUTE", "{ host: 'shop.test', path: '/help', redirect: { to: 'https://help.example/' } },"),
        ("ROUTE", "{ path: '/robots.txt', everyHost: true, respond: { body: 'x' } },"),
        ("ROUTE", "{ path: '/', priority: 1, match: { methods: ['TRACE'] }, respond: { status: 405 } },"),
        ("ROUTE", "{ host: 'blog.test', path: '/s', redirect: { to: '/s/new' }, match: { query: { q: true } } },"),
        ("ROUTE", "{ host: 'blog.test', path: '/About', redirect: { to: '/about' } },"),
        ("ROUTE", "{ host: 'blog.test', path: '/s', redirect: { to: '/s?l=en' }, match: { query: { l: false } } },"),
        ("APP", "retries: 1"),
    ]

    @Test(arguments: everydayChanges) func anEverydayChangeCausesNoWarning(old: String, new: String) throws {
        let review = try review(old, new)
        #expect(review.harms + review.warnings == [])
    }

    private static let slips: [(String, String, String)] = [
        ("'192.0.2.11'", "'192.0.2.12'", "removes the virtual address 192.0.2.11"),
        ("port: 80", "port: 81", "closes port 80 of the listener web:"),
        ("port: 80", "port: 80, addresses: ['192.0.2.10']", "web on 192.0.2.11"),
        ("port: 80", "port: 80, proxyProtocolFrom: ['10.9.0.0/24']", "to HTTP with the PROXY protocol"),
        ("port: 80", "port: 80, tls: { certificates: ['shop'] }", "from HTTP to HTTPS"),
        ("forwardTo: 'db'", "forwardTo: 'idle'", "sends port 5432 to idle"),
        ("'blog.test'", "'blgo.test'", "removes host blog.test"),
        ("'/v1'", "'/v2'", "go to upstream app instead of upstream api"),
        ("'/admin'", "'/admn'", "shop.test/admin will go to the route shop.test/, which lacks"),
        ("'/.git'", "'/git'", "the route that refuses shop.test/.git"),
        ("ROUTE", "{ path: '/', priority: 1, upstream: 'app' },", "blog.test/ will go to upstream app"),
        ("ROUTE", "{ host: 'shop.test', path: '/admin/export', upstream: 'app' },", "lacks the access rules"),
        ("path: '/', upstream: 'api'", "path: '/', respond: { status: 503 }", "will get 503"),
        ("path: '/', upstream: 'api'", "path: '/', upstream: 'idle'", "no working backend"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: 'http://{host}{path}' }", "in a loop"),
        ("'shop.test', path: '/', upstream", "['shop.test', 'www.test'], path: '/', upstream", "/admin will not apply"),
        ("ROUTE", "{ host: 'shop.test', path: '/cart', upstream: 'idle' },", "no working backend"),
        (
            "ROUTE",
            "{ host: 'a.test', path: '/', redirect: { to: 'http://b.test{path}' } },"
                + "{ host: 'b.test', path: '/', redirect: { to: 'http://a.test{path}' } },", "in a loop"
        ),
        (
            "ROUTE",
            "{ host: 'blog.test', path: '/', match: { headers: { 'User-Agent': { regex: '.*(bot|).*' } } },"
                + " respond: { status: 403 } },", "matches ordinary requests"
        ),
        ("SHOP", "cache: { key: { query: false } }", "each other's pages"),
        ("SHOP", "requestHeaders: { remove: ['Authorization'] }", "no longer get the header"),
        ("APP", "health: { type: 'none' }", "removes the health check"),
        ("SHOP", "pathType: 'exact'", "removes host shop.test"),
        ("SHOP", "match: { methods: ['GET'] }", "removes host shop.test"),
        ("SHOP", "deny: ['0.0.0.0/1']", "refuse all clients in 0.0.0.0/1"),
        ("SHOP", "deny: ['192.0.2.0/24']", "refuse all clients in 192.0.2.0/24"),
        ("SHOP", "rateLimits: ['login']", "429"),
        ("SHOP", "timeouts: { response: '30ms' }", "to 30ms"),
        ("TOP", "routeDefaults: { auth: ['key'] },", "refuse clients without credentials"),
        ("TOP", "clients: { limits: { connectionsPerAddress: 1 } },", "connections per address"),
        ("'10.1.0.0/16'", "", "admit clients that it refuses"),
        ("'10.1.0.0/16'", "'10.1.0.0/24'", "refuse the clients in 10.1.0.0/16"),
        ("'group:staff'", "'group:staf'", "refuse the consumers group:staff"),
        ("rewrite: { replacePrefix: '/' },", "", "other paths"),
        ("per: '1s'", "per: '1h'", "lowers the rate limit api"),
        ("'10.0.1.1:80'", "'10.0.1.1:800'", "leaves api without a working backend"),
        ("'10.0.0.1:80'", "'10.0.0.1:800'", "10.0.0.1:800 of app fails on gw1"),
        ("'10.0.0.1:80', '10.0.0.2:80',", "", "leaves app without a working backend"),
        ("APP", "health: '/helth'", "leaves app without a working backend"),
        ("APP", "tls: {}", "leaves app without a working backend"),
        ("'app'", "'shop'", "is disabled in app, but will serve in shop"),
        ("algorithm: 'failover',", "", "will use all of its backends"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: '/login?next={url}' }", "in a loop"),
        ("ROUTE", "{ host: 'shop.test', path: '/a', redirect: { to: '/a/' } },", "in a loop"),
        ("ROUTE", "{ host: 'shop.test', path: '/a', redirect: { to: '/a/b{rest}' } },", "in a loop"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: 'https://shop.test{path}' }", "which is not served"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: 'http://api.test/' }", "which is not served"),
        ("path: '/', upstream: 'api'", "path: '/', redirect: { to: 'http://shpo.test{path}' }", "has no route"),
        (
            "port: 80 }",
            "port: 80, redirectTo: 'tls' }, { name: 'tls', port: 443, tls: { certificates: ['a'] } }, { name: 'b', port: 81 }",
            "to HTTPS without a certificate"
        ),
        ("ROUTE", "{ path: '/static', everyHost: true, upstream: 'idle' },", "no working backend"),
        (
            "ROUTE", "{ host: 'blog.test', path: '/', match: { methods: ['GET', 'POST'] }, respond: { status: 405 } },",
            "will get 405"
        ),
        (
            "ROUTE",
            "{ path: '/', priority: 1, match: { headers: { 'User-Agent': true } }, respond: { status: 403 } },",
            "will get 403"
        ),
        (
            "ROUTE", "{ host: 'blog.test', path: '/', match: { cookies: { beta: false } }, upstream: 'app' },",
            "will go to upstream app"
        ),
        ("ROUTE", "{ host: 'shop.test', path: '/v1/reports', upstream: 'api' },", "lacks the rewrite"),
        (
            "ROUTE", "{ host: 'shop.test', path: '/export', upstream: 'app', timeouts: { response: '120ms' } },",
            "to 120ms"
        ),
        ("SHOP", "responseHeaders: { remove: ['Set-Cookie'] }", "no longer get the header set-cookie"),
        ("SHOP", "responseHeaders: { set: { 'Cache-Control': 'public, max-age=86400' } }", "the same Cache-Control"),
        ("SHOP", "cache: { ignoreCookies: ['PHPSESSID'] }", "each other's pages"),
        ("APP", "algorithm: 'failover'", "only one of its backends"),
        ("ROUTE", "{ host: 'blog.test', path: '/u/{id:[0-9]{4}}', redirect: { to: '/u/{id}/p' } },", "in a loop"),
        (
            "ROUTE",
            "{ host: 'blog.test', path: '/', redirect: { to: '{path}/' }, match: { path: { regex: '/b/[^.]*' } } },",
            "in a loop"
        ),
        (
            "ROUTE",
            "{ host: 'blog.test', path: '/', redirect: { to: '/de' }, match: { headers: { 'Accept-Language': 'de' } } },",
            "in a loop"
        ),
        (
            "ROUTE",
            "{ host: 'blog.test', path: '/s', redirect: { to: '/s/new{query}' }, match: { query: { q: true } } },",
            "in a loop"
        ),
        (
            "ROUTE", "{ host: 'blog.test', path: '/', redirect: { to: '/in' }, match: { clients: ['10.0.0.0/24'] } },",
            "in a loop"
        ),
        (
            "ROUTE", "{ host: 'blog.test', path: '/About', redirect: { to: '/about' }, caseSensitive: false },",
            "in a loop"
        ),
        (
            "ROUTE",
            "{ host: 'a.test', path: '/', files: { root: '/srv', fallback: 'index.html' } },"
                + "{ host: 'a.test', path: '/b/', pathType: 'exact', redirect: { to: '/b' } },", "in a loop"
        ),
        ("'10.0.2.2:5432'", "", "which db has selected"),
    ]

    @Test(arguments: slips) func aSlipIsHarmful(old: String, new: String, harm: String) throws {
        let harms = try review(old, new).harms
        #expect(harms.contains { $0.contains(harm) }, "\(harms)")
    }

    private static let settingsInUse: [(String, String, String, String)] = [
        ("SHOP", "securityHeaders: true", "", "removes securityHeaders"),
        ("SHOP", "rateLimits: ['api']", "", "all rate limits"),
        ("SHOP", "caseSensitive: false", "", "removes caseSensitive"),
        (
            "SHOP", "cors: { origins: ['https://a.test'], credentials: true }", "cors: { origins: ['https://a.test'] }",
            "narrows"
        ),
        ("SHOP", "files: { root: '/srv/shop/public' }", "files: { root: '/srv/shop' }", "publish more"),
        ("SHOP", "files: { root: '/srv/shop' }", "", "both files and an upstream"),
        (
            "ROUTE", "{ host: 'blog.test', path: '/a', redirect: { to: '/b{query}' } },",
            "{ host: 'blog.test', path: '/a', redirect: { to: '/b' } },", "removes the query"
        ),
        ("port: 80", "port: 80, addresses: ['192.0.2.10']", "port: 80", "open on all addresses"),
        (
            "TOP",
            "authProviders: [{ name: 'sso', type: 'jwt', keys: 'https://id.test/k', issuer: 'i', audiences: ['a'], tokenCookie: 't' }],",
            "authProviders: [{ name: 'sso', type: 'jwt', keys: 'https://id.test/k', issuer: 'i', audiences: ['a'] }],",
            "tokenCookie"
        ),
        ("APP", "sticky: { cookie: 'a' }", "sticky: { cookie: 'b' }", "sticky sessions"),
        ("APP", "algorithm: 'ip-hash'", "", "sticky sessions"),
        ("APP", "health: '/health'", "", "only connect"),
        ("APP", "protocol: 'http2'", "", "gRPC"),
        ("'10.0.0.2:80'", "{ address: '10.0.0.2:80', backup: true }", "'10.0.0.2:80'", "only a backup"),
        (
            "path: '/', upstream: 'api'", "path: '/', upstream: 'https://10.0.4.1:80'",
            "path: '/', upstream: '10.0.4.1:80'", "turns off TLS"
        ),
    ]

    @Test(arguments: settingsInUse)
    mutating func losingASettingIsHarmful(place: String, old: String, new: String, harm: String) throws {
        try cluster.apply(Self.files(gatewayFile.replacing(place, with: old)))
        let harms = try review(place, new).harms
        #expect(harms.contains { $0.contains(harm) }, "\(harms)")
    }

    @Test(arguments: [
        ("SHOP", "allow: [ ]"), ("path: '/', upstream: 'api'", "path: '/', upstream: 'app'"),
        ("'10.0.1.1:80'", "'10.0.1.1:80', '10.0.1.2:800'"),
    ])
    func whatTakesNothingAwayIsOnlyAWarning(old: String, new: String) throws {
        let review = try review(old, new)
        #expect(review.harms == [] && review.warnings.count == 1)
    }

    @Test func namesTheEffects() throws {
        #expect(try review("'blog.test'", "'news.test'").effects == ["removes host blog.test", "adds host news.test"])
        #expect(try review("APP", "retries: 1").effects == ["changes retries of upstream app"])
    }

    @Test func aHiddenRouteIsNotCalledRemoved() throws {
        let effects = try review("ROUTE", "{ host: 'shop.test', priority: 1, respond: { status: 503 } },").effects
        #expect(effects.contains { $0.hasSuffix("shop.test/v1 to a fixed 503 response instead of upstream api") })
        #expect(!effects.contains { $0.hasPrefix("removes") })
    }

    @Test func probesOnlyWhatIsNew() throws {
        #expect(ProbePlan(try difference("APP", "retries: 1")).isEmpty)
        #expect(ProbePlan(try difference("'blog.test'", "'news.test'")).isEmpty)
        let plan = ProbePlan(try difference("10.0.0.1:80", "10.0.0.9:80"))
        #expect(plan.backends.flatMap(\.upstream.backends).map(\.address.description) == ["10.0.0.9:80"])
    }

    @Test(arguments: [(["staff", "paid"], false), (["paid"], true), ([], true)])
    mutating func aConsumerMustNotLoseAccessWithItsGroups(groups: [String], isHarmful: Bool) throws {
        try cluster.commit(
            .changeConsumer(
                APIConsumerChange(name: "anna", .put(groups: ["staff", "free"]), author: "", at: ChangedCluster.time)))
        let change = ProposedChange.consumer(
            "anna", .put(groups: groups), cluster.state.consumers, cluster.configuration)
        #expect(ChangeReview(of: change, at: ChangedCluster.time).harms.isEmpty != isHarmful)
    }

    @Test mutating func aRollbackThatLeavesTheServingPrimaryIsHarmful() throws {
        let revision = cluster.state.revision
        try cluster.apply(Self.files(gatewayFile.replacing("'10.0.2.2:5432'", with: "")))
        try cluster.commit(
            .reportHealth(
                HealthReportChange(
                    node: NodeID(1),
                    changes: [
                        .init(
                            BackendKey(upstream: "db", address: SocketAddress("10.0.2.1:5432")!),
                            HealthVerdict(.up, reason: "test"))
                    ], at: ChangedCluster.time)))
        let difference = try cluster.difference(Self.files(gatewayFile), restoring: revision)
        let review = ChangeReview(of: .configuration(difference, ProbeReport()), at: ChangedCluster.time)
        #expect(review.harms.contains { $0.contains("may no longer be the primary") })
    }

    @Test mutating func anUpstreamThatTakesOverTrafficIsProbed() throws {
        try cluster.apply(Self.files(gatewayFile.replacing("forwardTo: 'db'", with: "forwardTo: 'api'")))
        let difference = try difference("TOP", "")
        let results = ProbePlan(difference).backends.flatMap(\.upstream.backends).map {
            ProbeResult("\($0.address)", of: "db", failure: "refused")
        }
        let review = ChangeReview(
            of: .configuration(difference, ProbeReport(results: ["gw1": results])), at: ChangedCluster.time)
        #expect(review.harms == ["this sends port 5432 to db, which has no working backend"])
    }

    @Test mutating func theLogSparesTheLastBackendFromParallelStrictDrains() throws {
        let backends = ["10.0.0.1:80", "10.0.0.2:80"].map { BackendKey(upstream: "app", address: SocketAddress($0)!) }
        for backend in backends {
            var change = BackendModeChange(backend: backend, mode: .draining, author: "eva", at: ChangedCluster.time)
            change.sparesLastBackend = true
            try cluster.commit(.setBackendMode(change))
        }
        #expect(backends.map { cluster.state.backends[$0]?.mode } == [.draining, .enabled])
    }

    @Test(arguments: [("idle", true), ("api", false)])
    mutating func deregisteringTheLastBackendIsHarmful(upstream: String, isHarmful: Bool) throws {
        let key = BackendRegistrationKey(upstream: upstream, id: "web-7")
        let registration = BackendRegistration(address: SocketAddress("10.0.9.1:80")!, weight: 1, timeToLiveSeconds: 30)
        try cluster.commit(
            .register(BackendRegistrationChange(key: key, registration: registration, at: ChangedCluster.time)))
        let review = ChangeReview(
            of: .deregistration(key, cluster.state, cluster.configuration), at: ChangedCluster.time)
        #expect(review.effects.count == 1 && review.harms.isEmpty != isHarmful)
    }

    @Test(arguments: [("shop", 0), ("extra", 1)]) func aNewPartBesideGrantsNeedsOne(name: String, harms: Int) throws {
        var files = Self.files(gatewayFile.replacing("TOP", with: "parts: [{ name: 'shop', hosts: ['a.test'] }],"))
        files[name] = "{ routes: [{ host: 'a.test', respond: {} }] }"
        let change = ProposedChange.configuration(try cluster.difference(files), ProbeReport())
        #expect(ChangeReview(of: change, at: ChangedCluster.time).harms.count == harms)
    }

    @Test func aBackendThatOneNodeKnowsAsItselfIsHarmful() throws {
        let results: [String: [ProbeResult]] = [
            "gw1": [ProbeResult("10.0.1.2:80", of: "api", failure: nil)], "gw2": [.loop("10.0.1.2:80", of: "api")],
        ]
        let change = ProposedChange.configuration(try difference("10.0.1.1", "10.0.1.2"), ProbeReport(results: results))
        #expect(ChangeReview(of: change, at: ChangedCluster.time).harms.count == 1)
    }
}
