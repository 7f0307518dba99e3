import Configuration
import Model
import Node
import Posix
import Testing

/// Which files are unsafe, and which edit makes each of them safe.
@Suite struct UnsafeSettingTests {
    private static let web = "{ name: 'web', port: 80 }"

    private static func secure(_ keys: String = "", name: String = "https", port: Int = 443) -> String {
        let clients = "clientCertificates: { authority: '/ca', mode: 'required', \(keys) }"
        return "{ name: '\(name)', port: \(port), tls: { certificates: ['site'], \(clients) } }"
    }

    private func problems(
        _ routes: String, listeners: String = web, _ others: String = "", on node: NodeConfiguration? = nil
    ) throws -> [ConfigurationProblem] {
        let text = """
            { listeners: [\(listeners)],
              routes: [\(routes)],
              upstreams: [{ name: 'a', backends: ['10.0.0.1:80'] }, { name: 'b', backends: ['10.0.0.2:80'] }], \(others) }
            """
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .stored)
        return loaded.unsafeSettings(in: text, file: "g", on: node).problems
    }

    @Test(arguments: [
        ("\(web), \(secure())", "host: 'a.test'", true), ("\(web), \(secure())", "path: '/'", true),
        ("\(web), \(secure("hosts: ['a.test']"))", "host: 'a.test'", true),
        ("\(web), \(secure("hosts: ['*.test']"))", "host: 'a.test'", true),
        ("\(web), \(secure("hosts: ['a.test']"))", "host: '*.test'", true),
        ("\(web), \(secure("hosts: ['a.test']"))", "path: '/'", true),
        ("{ name: 'open', port: 8443, tls: { certificates: ['site'] } }, \(secure())", "host: 'a.test'", true),
        ("\(secure("hosts: ['b.test']", name: "other", port: 8443)), \(secure())", "host: 'a.test'", true),
        ("\(secure(name: "other", port: 8443)), \(secure())", "host: 'a.test'", false),
        ("\(web), \(secure("hosts: ['a.test']"))", "host: 'b.test'", false),
        ("{ name: 'web', port: 80, redirectTo: 'https' }, \(secure())", "host: 'a.test'", false),
        ("\(web), \(secure())", "host: 'a.test', listeners: ['https']", false),
        ("\(web), \(secure())", "host: 'a.test', listeners: ['https', 'web']", false),
        ("\(web), \(secure())", "host: 'a.test', clientSubjects: ['*']", false),
    ])
    func aListenerWithoutClientCertificates(listeners: String, route: String, isUnsafe: Bool) throws {
        let found = try problems("{ upstream: 'a', \(route) }", listeners: listeners)
        #expect(found.map(\.path) == (isUnsafe ? ["routes[0]"] : []))
        #expect(found.allSatisfy { $0.line == 2 && $0.hint.contains(#"clientSubjects: ["*"]"#) })
    }

    @Test(arguments: [
        ("path: '/'", true), ("host: '*.test'", true), ("host: 'a.test'", false),
        ("path: '/', clientSubjects: ['*']", false),
    ])
    func anotherNameForAProtectedHost(route: String, isUnsafe: Bool) throws {
        let found = try problems("{ upstream: 'a', \(route) }", listeners: Self.secure("hosts: ['a.test']"))
        #expect(found.map { $0.message.contains("under another name") } == (isUnsafe ? [true] : []))
    }

    @Test(arguments: [
        ("upstream: 'b', listeners: ['https']", false), ("upstream: 'a', listeners: ['https']", true),
        ("upstream: '10.0.0.1:80', listeners: ['https']", true), ("upstream: 'a', clientSubjects: ['*']", false),
        ("path: '/old', redirect: { to: 'https://b.test/' }", true),
    ])
    func aDefaultSiteBesideAProtectedOne(site: String, isUnsafe: Bool) throws {
        let routes = "{ host: 'a.test', \(site) }, { path: '/', upstream: 'a' }"
        let found = try problems(routes, listeners: "\(Self.web), \(Self.secure("hosts: ['a.test']"))")
        #expect(found.map(\.path) == (isUnsafe ? ["routes[1]"] : []))
    }

    @Test(arguments: [
        ("issuer: 'https://id.test'", true), ("keys: '/keys'", true), ("keys: '/keys', audiences: []", true),
        ("keys: '/keys', claims: { email_verified: true, iss: 'id' }", true),
        ("keys: '/keys', allowAnyAudience: false", true), ("keys: '/keys', allowAnyAudience: true", false),
        ("keys: '/keys', audiences: ['shop']", false), ("keys: '/keys', claims: { azp: 'shop' }", false),
    ])
    func tokensOfOtherServices(keys: String, isUnsafe: Bool) throws {
        let found = try problems(
            "{ path: '/', upstream: 'a', auth: ['id'] }", "authProviders: [{ name: 'id', type: 'jwt', \(keys) }]")
        #expect(found.map(\.path) == (isUnsafe ? ["authProviders[0]"] : []))
    }

    @Test(arguments: [
        ("127.0.0.1:9000", "", "", true), ("10.0.0.11:9000", "", "", true), ("192.0.2.11:9000", "", "", false),
        ("127.0.0.1:9000", "", "auth: ['key']", true), ("127.0.0.1:9000", "", "allow: ['127.0.0.1']", false),
        ("127.0.0.1:9000", "addresses: ['127.0.0.1']", "", false), ("127.0.0.1:9000", "", "listeners: ['web']", false),
        ("127.0.0.1:9000", "forwardTo: 'b'", "", true),
        ("127.0.0.1:9000", "", "match: { clients: ['127.0.0.1'] }", false),
        ("127.0.0.1:9000", "forwardTo: 'b', allow: ['127.0.0.1']", "", false),
    ])
    func aListenerThatLooksPrivate(listen: String, listener: String, route: String, isUnsafe: Bool) throws {
        let text = """
            { cluster: 'c', node: { id: 1, name: 'gw1' }, dataDirectory: '/data', listen: { office: '\(listen)' },
              virtualAddress: { provider: 'netlink', interface: 'eth0' }, peers: [{ id: 1, name: 'gw1', raft: '192.0.2.11:7091', admin: '127.0.0.1:8091' }] }
            """
        let found = try problems(
            "{ path: '/', upstream: 'a', \(route) }",
            listeners: "\(Self.web), { name: 'office', port: 9000, \(listener) }", "virtualAddresses: ['192.0.2.10']",
            on: try NodeConfiguration.read(Array(text.utf8), file: "n"))
        #expect(found.map { $0.message.contains("office is open to everybody") } == (isUnsafe ? [true] : []))
    }

    @Test(arguments: [
        ("auth: ['key'], upstream: 'a'", "upstream: 'a'", true), ("respond: { status: 403 }", "upstream: 'a'", true),
        ("auth: ['key'], upstream: 'a'", "auth: ['key'], upstream: 'a'", false),
        ("auth: ['key'], upstream: 'a'", "upstream: 'b'", false), ("upstream: 'a'", "upstream: 'a'", false),
        ("auth: ['key'], upstream: 'a'", "respond: { status: 503 }", false),
    ])
    func aPriorityThatHidesAnAccessRule(hidden: String, winner: String, isUnsafe: Bool) throws {
        let found = try problems("{ path: '/', priority: 1, \(winner) },\n{ path: '/admin', \(hidden) }")
        #expect(found.map { "\($0.path) \($0.line)" } == (isUnsafe ? ["routes[1] 3"] : []))
    }

    @Test(arguments: [
        ("^/admin", true), ("/admin$", true), ("/admin", true), ("admin.*", true), ("^/admin$", false),
        ("^/admin.*", false), ("/admin.*", false),
    ])
    func anExpressionThatProtectsTooLittle(regex: String, isUnsafe: Bool) throws {
        let rule = "{ path: '/', upstream: 'a', auth: ['key'], match: { path: { regex: '\(regex)' } } }"
        #expect(try problems("\(rule), { path: '/', upstream: 'a' }").isEmpty != isUnsafe)
        #expect(try problems(rule) == [])
    }

    @Test(arguments: [
        ("upstream: 'a', match: { headers: { 'X-Forwarded-For': { prefix: '10.' } } }", true),
        ("respond: { status: 403 }, match: { headers: { 'Keep-Alive': 'x' } }", true),
        ("upstream: 'a', match: { headers: { 'Keep-Alive': 'x' } }", false),
        ("upstream: 'a', match: { clients: ['10.0.0.0/8'] }", false),
    ])
    func aConditionThatClientsDecide(route: String, isUnsafe: Bool) throws {
        #expect(
            try problems("{ path: '/', \(route) }", "clients: { trustedProxies: ['10.0.0.9'] }").isEmpty != isUnsafe)
    }

    @Test(arguments: [("email_verified: true", true), ("iss: 'a', aud: 'c'", true), ("hd: 'example.org'", false)])
    func aSignInThatEverybodyPasses(claims: String, isUnsafe: Bool) throws {
        let provider = """
            authProviders: [{ name: 'id', type: 'oidc', issuer: 'https://id.test', clientId: 'c',
                              clientSecret: '${secret:s}', claims: { \(claims) } }]
            """
        #expect(try problems("{ path: '/', upstream: 'a', auth: ['id'] }", provider).isEmpty != isUnsafe)
    }

    @Test(arguments: [
        ("path: '/admin'", "upstream: 'a'", true), ("host: '*.test', path: '/admin'", "upstream: 'a'", true),
        ("path: '/admin', everyHost: true", "upstream: 'a'", false), ("path: '/'", "upstream: 'a'", false),
        ("path: '/admin'", "upstream: 'b'", false), ("path: '/admin'", "upstream: 'a', auth: ['key']", false),
        ("path: '/admin'", "upstream: 'a', priority: 1, listeners: ['web']", false),
        ("path: '/admin'", "upstream: 'a' }, { host: 'a.test', path: '/admin', upstream: 'a'", false),
    ])
    func aHostThatEscapesAProtectedPath(rule: String, host: String, isUnsafe: Bool) throws {
        let found = try problems("{ upstream: 'a', auth: ['key'], \(rule) }, { host: 'a.test', \(host) }")
        #expect(found.map(\.path) == (isUnsafe ? ["routes[0]"] : []))
    }

    @Test(arguments: [
        ("allow: []", "", true), ("auth: ['key'], consumers: []", "", true), ("clientSubjects: []", "", true),
        ("match: { clients: [] }", "", true), ("", "routeDefaults: { allow: [] }", true),
        ("policies: ['p']", "policies: [{ name: 'p', allow: [] }]", true), ("deny: [], auth: []", "", false),
        ("allow: []", "routeDefaults: { allow: ['10.0.0.0/8'] }", false),
    ])
    func anEmptyList(route: String, others: String, isUnsafe: Bool) throws {
        #expect(try problems("{ path: '/', upstream: 'a', \(route) }", others).isEmpty != isUnsafe)
    }

    @Test func anEmptyListOfAListener() throws {
        let listener = "{ name: 'db', port: 5432, forwardTo: 'a', allow: [] }"
        #expect(try problems("", listeners: listener).map(\.path) == ["listeners[0].allow"])
    }

    @Test(arguments: [("", true), ("path: '/'", false)]) func anAuthServerWithoutAPath(path: String, isUnsafe: Bool)
        throws
    {
        #expect(
            try problems("", "authProviders: [{ name: 'sso', type: 'forward', upstream: 'b', \(path) }]").isEmpty
                != isUnsafe)
    }

    @Test(arguments: [
        ("respond: { status: 403 }", "upstream: 'a'", true),
        ("respond: { status: 403 } }, { path: '/', upstream: 'b'", "upstream: 'a'", false),
        (
            "auth: ['key'], upstream: 'a'",
            "upstream: 'a' }, { host: 'a.test', path: '/staff', pathType: 'exact', upstream: 'a'", true
        ),
        ("auth: ['key'], redirect: { to: '/team' }", "upstream: 'a'", false),
        ("auth: ['key'], files: '/srv/staff'", "files: '/srv'", true),
        ("auth: ['key'], upstream: 'a', match: { methods: ['POST'] }", "upstream: 'a'", true),
        ("auth: ['key'], upstream: '10.0.0.1:80'", "upstream: 'a'", true),
    ])
    func otherRulesThatAHostEscapes(rule: String, host: String, isUnsafe: Bool) throws {
        let found = try problems("{ path: '/staff', \(rule) }, { host: 'a.test', \(host) }")
        #expect(found.map(\.path) == (isUnsafe ? ["routes[0]"] : []))
    }

    @Test(arguments: [
        ("match: { headers: { 'X-Canary': '1' } }", true), ("match: { cookies: { beta: true } }", true),
        ("match: { query: { beta: true } }, auth: ['key']", false),
        ("match: { query: { beta: true } }, priority: 1", false),
        ("match: { clients: ['10.0.0.0/8'] }", false), ("match: { methods: ['OPTIONS'] }", false),
        ("match: { query: { beta: true }, methods: ['GET'] }", true),
        ("match: { query: { beta: true } }, auth: []", false),
        ("match: { query: { beta: true } }, auth: ['basic']", true),
        ("match: { headers: { 'X-Key': '${secret:key}' } }", false),
    ])
    func aCanaryWithoutThePassword(canary: String, isUnsafe: Bool) throws {
        let found = try problems(
            "{ path: '/', upstream: 'a', auth: ['basic'], consumers: ['eva'] }, { path: '/', upstream: 'b', \(canary) }"
        )
        #expect(found.isEmpty != isUnsafe)
    }

    @Test(arguments: [("", true), ("auth: ['key']", false), ("consumers: ['eva']", false), ("auth: []", false)])
    func aRouteToTheAdminPortThatInheritsItsAuth(route: String, isUnsafe: Bool) throws {
        let text =
            "{ cluster: 'c', node: { id: 1, name: 'gw1' }, dataDirectory: '/data', peers: [{ id: 1, name: 'gw1', raft: '127.0.0.1:7091', admin: '127.0.0.1:8091' }] }"
        let found = try problems(
            "{ path: '/', upstream: '127.0.0.1:8091', \(route) }", "routeDefaults: { auth: ['key'] }",
            on: try NodeConfiguration.read(Array(text.utf8), file: "n"))
        #expect(found.isEmpty != isUnsafe)
    }

    @Test func twoEncodingsOfOnePath() throws {
        let found = try problems("{ path: '/a:b', respond: {} }, { path: '/a%3Ab', respond: {} }")
        #expect(found.map(\.path) == ["routes[1]"])
    }
}
