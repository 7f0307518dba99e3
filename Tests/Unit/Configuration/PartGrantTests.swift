import Configuration
import Model
import Posix
import Testing

@Suite struct PartGrantTests {
    private static func main(defaults: String = "securityHeaders: true", extraRoute: String = "") -> String {
        """
        { listeners: [{ name: "web", port: 80 }],
          routes: [{ host: "admin.example.org", upstream: "core" }, \(extraRoute)],
          upstreams: [{ name: "core", backends: ["10.0.0.1:80"] }, { name: "shared", backends: ["10.0.0.2:80"] }],
          rateLimits: [{ name: "global", requests: 1 }],
          policies: [{ name: "private", retries: 0 }, { name: "public", cors: true }],
          routeDefaults: { \(defaults) },
          parts: [
            { name: "shop", hosts: ["*.example.org"], backends: ["10.1.0.0/16"], secrets: ["shop-key"],
              upstreams: ["shared"], policies: ["public"], namespaces: ["shop"] },
            { name: "api", hosts: ["shop.example.org"], paths: ["/api"] },
            { name: "docs", paths: ["/docs"] },
          ] }
        """
    }

    private func assemble(
        _ parts: [String: String], main: String = main(), reusing previous: AssembledConfiguration? = nil
    ) throws -> AssembledConfiguration {
        try AssembledConfiguration(ConfigurationFile.stored(parts.merging(["main": main]) { $1 }), reusing: previous)
    }

    private func submit(_ parts: [String: String], main: String = main()) throws -> AssembledConfiguration {
        let files = parts.map { name, text in ConfigurationFile(name: name, source: text, displayName: name) }
        return try AssembledConfiguration(ConfigurationFile.stored(["main": main]) + files)
    }

    @Test func aRefusedKeyMayStateItsDefault() throws {
        #expect(try submit(["docs": "{ routes: [{ path: '/docs', everyHost: false, respond: {} }] }"]).failures.isEmpty)
    }

    @Test func partUsesOnlyGrantedKubernetesNamespaces() throws {
        func failure(_ service: String, in part: String) throws -> String {
            let text = "{ routes: [], upstreams: [{ name: 'a', backends: [{ kubernetes: '\(service)' }] }] }"
            return try submit([part: text]).failures[part].map { "\($0)" } ?? ""
        }
        #expect(try failure("shop/orders", in: "shop") == "")
        #expect(try failure("bank/orders", in: "shop").contains("the namespace bank is not granted"))
        #expect(try failure("shop/orders", in: "docs").contains("parts[].backends"))
    }

    @Test func partCannotDisplaceTheACMECertificatesOfOtherFiles() throws {
        let main = """
            { acme: {}, routes: [{ host: "www.gwnode.org", respond: {} }],
              parts: [{ name: "shop", hosts: ["*.a.gwnode.org"] }] }
            """
        func exceededLimits(hosts: Int) throws -> [String] {
            let routes = (0..<hosts).map { "{ host: 'h\($0).a.gwnode.org', respond: {} }" }.joined(separator: ",")
            return try assemble(["shop": "{ routes: [\(routes)] }"], main: main).exceededLimits
        }
        #expect(try exceededLimits(hosts: GatewayLimits.managedNames - 1).isEmpty)
        #expect(try exceededLimits(hosts: GatewayLimits.managedNames).first?.contains("ACME") == true)
    }

    @Test(arguments: [
        (#"host: "example.com", respond: {}"#, "example.com/ is not granted"),
        (#"host: "example.org", respond: {}"#, "example.org/ is not granted"),
        (#"host: "badexample.org", respond: {}"#, "is not granted"),
        (#"path: "/", respond: {}"#, "a route without a host is not granted"),
        (#"path: "/x", everyHost: true, respond: {}"#, "cannot use everyHost"),
        (#"host: "admin.example.org", path: "/x", respond: {}"#, "belongs to another file"),
        (#"host: "shop.example.org", path: "/api/x", respond: {}"#, "belongs to another file"),
        (#"host: "shop.example.org", path: "/API/x", caseSensitive: false, respond: {}"#, "belongs to another file"),
        (#"host: "shop.example.org", path: "/api%2Fx", respond: { status: 403 }"#, "could be read as"),
        (#"host: "a.example.org", path: "/.gwnode/staff", respond: {}"#, "itself"),
        (#"host: "a.example.org", files: "/srv/a""#, "cannot use files"),
        (#"host: "a.example.org", upstream: "unix:/run/a.sock""#, "cannot use Unix sockets"),
        (#"host: "a.example.org", upstream: "http://10.2.0.1""#, "10.2.0.1:80 is not granted"),
        (#"host: "a.example.org", upstream: "shared", mirror: { upstream: "10.2.0.1:80" }"#, "is not granted"),
        (#"host: "a.example.org", split: [{ upstream: "shared" }, { upstream: "10.2.0.1:80" }]"#, "is not granted"),
        (#"host: "a.example.org", upstream: "core""#, "has no upstream"),
        (#"host: "a.example.org", upstream: "api/app""#, "is not a name"),
        (#"host: "a.example.org", respond: {}, rateLimits: ["global"]"#, "has no rate limit"),
        (#"host: "a.example.org", upstream: "shared", policies: ["private"]"#, "has no policy"),
        (
            #"host: "a.example.org", upstream: "shared", requestHeaders: { set: { A: "${secret:x}" } }"#,
            "is not granted"
        ),
    ])
    func refusesARoute(route: String, reason: String) throws {
        let files = try submit(["shop": "{ routes: [{ \(route) }] }"])
        #expect(files.failures["shop"]?.description.contains(reason) == true, "\(files.failures)")
        #expect(files.parts.isEmpty)
    }

    @Test(arguments: [
        (#"backends: ["10.2.0.1:80"]"#, "is not granted"), (#"backends: ["unix:/run/a.sock"]"#, "Unix sockets"),
        (#"backends: [], tls: { authority: "/etc/ca.pem" }"#, "cannot use authority"),
        (
            #"backends: [], health: { tls: { certificate: { certificate: "/a", key: "/b" } } }"#,
            "cannot use certificate"
        ),
        (#"backends: [], scaling: { requestsPerBackend: 1, maximum: 2 }"#, "cannot use scaling"),
        (#"backends: [], health: { type: "program", name: "db" }"#, "parts[].programs"),
        (#"backends: [], sticky: { secret: "${secret:x}" }"#, "is not granted"),
    ])
    func refusesAnUpstream(upstream: String, reason: String) throws {
        let files = try submit(["shop": "{ upstreams: [{ name: 'app', \(upstream) }] }"])
        #expect(files.failures["shop"]?.description.contains(reason) == true, "\(files.failures)")
    }

    @Test func aPathGrantAllowsOnlyItsPrefixWithoutAHost() throws {
        for route in ["path: '/docsx'", "path: '/{any}/x'", "host: 'a.example.com', path: '/docs'"] {
            #expect(try submit(["docs": "{ routes: [{ \(route), respond: {} }] }"]).parts.isEmpty, "\(route)")
        }
        #expect(try submit(["docs": "{ routes: [{ path: '/docs/{page}', respond: {} }] }"]).failures.isEmpty)
    }

    @Test func qualifiesItsOwnNamesAndInheritsFromTheMainFile() throws {
        let part = """
            { routes: [
                { name: "a", host: "shop.example.org", upstream: "core", rateLimits: ["global"], policies: ["public"],
                  mirror: { upstream: "10.1.0.2:80" }, requestHeaders: { set: { A: "${secret:shop-key}" } } },
                { host: "b.example.org", upstream: "shared" }],
              upstreams: [{ name: "core", backends: ["10.1.0.1:80"] }], rateLimits: [{ name: "global", requests: 9 }] }
            """
        let files = try submit(["shop": part], main: Self.main(defaults: "rateLimits: 'global'"))
        try #require(files.failures.isEmpty, "\(files.failures)")
        let (merged, routes) = (files.merged, files.merged.routes)
        #expect(merged.upstreams.map(\.name) == ["core", "shared", "shop/core", "shop/10.1.0.2:80"])
        #expect(merged.rateLimits.map(\.name) == ["global", "shop/global"])
        #expect(routes[1].label == "shop/a" && routes[1].upstreamsAndMirror == ["shop/core", "shop/10.1.0.2:80"])
        #expect(routes[1].behavior.rateLimits == ["shop/global"] && routes[1].behavior.cors != nil)
        #expect(routes[2].upstreams == ["shared"] && routes[2].behavior.rateLimits == ["global"])
    }

    @Test func anInheritedSecretNeedsAGrantToo() throws {
        let main = Self.main(defaults: #"requestHeaders: { set: { A: "${secret:x}" } }"#)
        let files = try submit(["shop": "{ routes: [{ host: 'a.example.org', upstream: 'shared' }] }"], main: main)
        #expect(files.failures["shop"]?.description.contains("inherited from the main file") == true)
    }

    @Test func parsesOnlyWhatAChangeAffects() throws {
        var parts = ["one": "{ routes: [{ path: '/1', upstream: 'core' }] }", "two": "{}"]
        let first = try assemble(parts)
        parts["two"] = "{ routes: [] }"
        let second = try assemble(parts, reusing: first)
        #expect(second.parsedFiles == ["two"])
        let moreRoutes = Self.main(extraRoute: "{ path: '/1', respond: {} }")
        let third = try assemble(parts, main: moreRoutes, reusing: second)
        #expect(third.parsedFiles == ["main"] && third.overlapWarnings(of: "one").count == 1)
        #expect(
            try assemble(parts, main: Self.main(defaults: ""), reusing: third).parsedFiles == ["main", "one", "two"])
    }

    @Test(arguments: [
        ("responseHeaders: { set: { A: '1' } }", "responseHeaders: { statuses: { '200': { remove: ['a'] } } }"),
        ("securityHeaders: true", "responseHeaders: { remove: ['X-Frame-*'] }"),
        ("cors: { origins: ['https://a.test'] }", "cors: { credentials: true }"),
        ("cors: false", "responseHeaders: { set: { 'Access-Control-Allow-Origin': '*' } }"),
        ("requestHeaders: { remove: ['X-Admin-*'] }", "requestHeaders: { set: { X_Admin_Role: 'boss' } }"),
        ("rateLimits: ['plan']", "auth: []"),
    ])
    func otherKeysDoNotCircumventARequiredPolicy(policy: String, own: String) throws {
        let main = """
            { listeners: [{ name: "web", port: 80 }], routes: [], routeDefaults: { auth: ["key"] },
              rateLimits: [{ name: "plan", requests: 1, consumers: ["group:free"] }], policies: [{ name: "p", \(policy) }],
              parts: [{ name: "wiki", hosts: ["wiki.test"], backends: ["10.0.0.0/8"], requiredPolicies: ["p"] }] }
            """
        let part = "{ routes: [{ host: 'wiki.test', upstream: '10.0.0.1:80', \(own) }] }"
        let loaded = try #require(try assemble(["wiki": part], main: main).parts["wiki"]?.loaded)
        #expect(loaded.warnings.contains { "\($0)".contains("requires overrides") })
    }

    @Test func routesCannotUndoARequiredPolicy() throws {
        let main = """
            { listeners: [{ name: "web", port: 80 }], routes: [], routeDefaults: { auth: ["key"] },
              rateLimits: [{ name: "global", requests: 1 }],
              policies: [{ name: "staff", consumers: ["group:staff"], deny: ["10.6.0.0/16"], rateLimits: ["global"] }],
              parts: [{ name: "wiki", hosts: ["wiki.test"], requiredPolicies: ["staff"] }] }
            """
        let part = """
            { policies: [{ name: "staff", consumers: [] }], rateLimits: [{ name: "global", requests: 1 }],
              routes: [
                { host: "wiki.test", path: "/a", respond: {}, auth: [], consumers: [], allow: ["10.6.0.1"], deny: [] },
                { host: "wiki.test", path: "/b", respond: {}, policies: ["staff"] },
                { host: "wiki.test", path: "/c", respond: {}, deny: ["10.7.0.0/16"], rateLimits: ["global"] }] }
            """
        let loaded = try #require(try assemble(["wiki": part], main: main).parts["wiki"]?.loaded)
        let behaviors = loaded.value.routes.map(\.behavior)
        #expect(behaviors.allSatisfy { $0.auth == [.key] && $0.consumers == ["group:staff"] })
        #expect(behaviors.allSatisfy { $0.requiredLists.map(\.deny.count) == [1] })
        #expect(behaviors.map(\.deny.count) == [0, 0, 1] && behaviors[2].rateLimits == ["global", "wiki/global"])
        #expect(loaded.warnings.count { "\($0)".contains("requires overrides") } == 3)
    }

    @Test(arguments: ["open", "own"])
    func aRequiredConcurrencyLimitAddsToThePartsOwn(name: String) throws {
        let main = """
            { listeners: [{ name: "web", port: 80 }], routes: [], rateLimits: [{ name: "open", concurrent: 50 }],
              policies: [{ name: "p", rateLimits: ["open"] }], parts: [{ name: "wiki", paths: ["/"], requiredPolicies: ["p"] }] }
            """
        let part = """
            { routes: [{ path: "/", respond: {}, rateLimits: ["\(name)"] }], rateLimits: [{ name: "\(name)", concurrent: 1 }] }
            """
        let loaded = try #require(try submit(["wiki": part], main: main).parts["wiki"]?.loaded)
        #expect(loaded.value.routes[0].behavior.rateLimits == ["open", "wiki/\(name)"])
    }

    @Test func requiredPoliciesLoosenNothing() throws {
        let main = """
            { listeners: [{ name: "web", port: 80 }], routes: [], routeDefaults: { auth: ["key"] },
              policies: [
                { name: "a", consumers: ["anna"], limits: { bodyBytes: "1MB" }, pathReadings: ["case"] },
                { name: "b", auth: ["key", "basic"], requestHeaders: { set: { "X-Admin-Env": "1" } } }],
              parts: [{ name: "wiki", paths: ["/"], backends: ["10.0.0.1"], requiredPolicies: ["a", "b"] }] }
            """
        let part = """
            { routes: [{ path: "/", upstream: "10.0.0.1:80", auth: [], limits: { bodyBytes: 5 },
                         requestHeaders: { remove: ["X-Admin-*", "X-Admin-Env"] } }] }
            """
        let behavior = try #require(try submit(["wiki": part], main: main).merged.routes.first).behavior
        #expect(behavior.auth == [.key] && behavior.bodyBytes == 5)
        #expect(behavior.pathReadings == PathInterpretationKind.allCases)
        #expect(behavior.requestHeaders.remove == ["X-Admin-*"] && behavior.requestHeaders.set.count == 1)
    }

    @Test(arguments: [("deny: ['10.2.0.1']", 2), ("deny: []", 0), ("deny: ['10.2.0.1'], policies: ['reset']", 1)])
    func denyAddsToTheInheritedListUnlessItIsEmpty(keys: String, networks: Int) throws {
        let part = "{ routes: [{ path: '/docs', respond: {}, \(keys) }], policies: [{ name: 'reset', deny: [] }] }"
        let routes = try submit(["docs": part], main: Self.main(defaults: "deny: ['10.1.0.1']")).merged.routes
        #expect(routes.last?.behavior.accessLists.map(\.deny.count).reduce(0, +) == networks)
    }
}
