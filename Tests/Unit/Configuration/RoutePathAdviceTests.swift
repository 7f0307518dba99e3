import Configuration
import Model
import Testing

@Suite struct RoutePathAdviceTests {
    private func warnings(_ path: String) throws -> [String] {
        let text = """
            { listeners: [{ name: "web", port: 80 }], upstreams: [{ name: "a", backends: [] }],
              routes: [{ path: "/", upstream: "a" }, { path: "\(path)", upstream: "a" }] }
            """
        let configuration = try GatewayConfiguration.read(Array(text.utf8), file: "g")
        return configuration.patternLikePathProblems(in: Array(text.utf8), file: "g").map(\.description)
    }

    @Test(arguments: [
        ("/api/*", "/api"), ("/*", "/"), ("/static/**/img", "/static"),
    ])
    func warnsAboutPatternSyntaxOfOtherProxies(_ path: String, _ prefix: String) throws {
        let expected =
            "g:2:50: routes[1].path: \"\(path)\" is not a pattern here and would match almost nothing; "
            + "use \"\(prefix)\": a path also matches everything below it"
        #expect(try warnings(path) == [expected])
    }

    @Test(arguments: [("/*.php", "regex"), ("/users/:id/orders", "use \"/users/{id}/orders\""), ("/a/*/b", "{name}")])
    func translatesPatternsThatAreNoPrefix(_ path: String, _ hint: String) throws {
        #expect(try warnings(path).map { $0.contains(hint) } == [true])
    }

    @Test func checksEveryPathInList() throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: ["/a", "/b/*"], upstream: "10.0.0.1:80" }] }
            """
        let configuration = try GatewayConfiguration.read(Array(text.utf8), file: "g")
        #expect(configuration.patternLikePathProblems(in: Array(text.utf8), file: "g").map(\.column) == [67])
    }

    @Test(arguments: ["/v1/projects:batch", "/wiki/Foo_(bar)", "/a/:", "/odata/$metadata", "/rooms/!id:example.org"])
    func unusualPathsAreFine(_ path: String) throws { #expect(try warnings(path) == []) }

    @Test(arguments: [
        ("proxy_pass", "set upstream on the route, and list the servers in the upstream's backends"),
        ("strip_path", "set rewrite on a route to change the path"),
        ("upstraem", "did you mean \"upstream\"?"),
    ])
    func hintsAtEquivalentOfOtherProxiesKeys(_ key: String, _ hint: String) {
        let text = "{ listeners: [{ name: \"web\", port: 80 }], upstreams: [], routes: [{ path: \"/\", \(key): 1 }] }"
        let problems = #expect(throws: ConfigurationProblems.self) {
            try GatewayConfiguration.read(Array(text.utf8), file: "g")
        }
        #expect(problems?.problems.contains { $0.message == "unknown key" && $0.hint == hint } == true)
    }
}
