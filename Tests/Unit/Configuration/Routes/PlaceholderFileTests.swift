import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct PlaceholderFileTests {
    private func load(_ keys: String, _ rest: String = "") throws -> LoadedConfiguration<GatewayConfiguration> {
        let action = keys.contains("redirect") || keys.contains("respond") ? "" : "upstream: 'a',"
        return try RouteFile.load("{ \(action) \(keys) }", "\(RouteFile.upstreams), \(rest)")
    }

    @Test(arguments: [
        ("path: '/a/{name}.pdf'", "{name:.+[.]pdf}"), ("path: '/a/{x}-{y}'", "several parameters"),
        ("path: '/a/{rest}'", "everything below it"), ("path: '/a/{p:.*}'", "everything below it"),
        ("path: '/{id}/{id}'", "same name"), ("path: '/{host}'", "built-in"), ("path: '/{id:int}'", "not as a type"),
        ("path: '/{id:a/b}'", "cannot match a slash"), ("path: '/{id:(}'", "not a regular expression"),
        ("path: '/{id:\\d+}'", "backslash twice"), ("path: '/{}'", "not a parameter name"),
        ("path: ['/a/{id}', '/b'], redirect: { to: '/{id}' }", "every path"),
        ("path: '/{id}', rewrite: { path: '/{user_id}' }", "declare each parameter"),
        ("path: '/{id}', redirect: { to: 'https://{id}.example.org' }", "clients could choose"),
        ("path: '/', rewrite: { path: '/{header}[X]' }", "use only the route's parameters"),
        ("path: '/{id}', rewrite: { path: '/a/..{id}' }", "next to a placeholder"),
        ("path: '/', rewrite: '/a{rest}'", "rewrite: { path"),
        ("path: '/', redirect: { to: '/{header}' }", "{header}[name]"),
        ("path: '/', rewrite: { path: '/a', replacePrefix: '/b' }", "only one of them"),
        ("path: '/', splitCookie: 'a'", "no split"), ("path: '/{id:}'", "empty regex"),
        ("path: '/', responseHeaders: { statuses: { '101': {} } }", "final status"),
        ("path: '/', cache: true, requestHeaders: { set: { Authorization: '{cookie}[a]' } }", "cache: false"),
        ("path: '/', cors: { origins: ['https://a*.org'] }", "not an origin"),
        ("path: '/', cors: { origins: ['null'], credentials: true }", "any website"),
    ])
    func explainsMistakes(keys: String, text: String) {
        let error = #expect(throws: ConfigurationProblems.self) { try load(keys) }
        #expect(
            error?.problems.count == 1 && error?.problems[0].description.contains(text) == true,
            "\(error?.problems ?? [])")
    }

    @Test(arguments: [
        ("rewrite: '/$2/$1'", "/users/{id}"), ("redirect: { to: '/b$request_uri' }", "use {path}{query}"),
        ("requestHeaders: { set: { A: '$http_x_env' } }", "use {header}[x-env]"),
        ("requestHeaders: { set: { A: '{http.request.header.B}' } }", "use {header}[B]"),
        ("responseHeaders: { set: { A: '{query:b}' } }", "use {arg}[b]"),
        ("requestHeaders: { set: { A: '%[src]' } }", "{client}"),
        ("respond: { body: 'from $remote_addr' }", "use {client}"),
    ])
    func warnsAboutVariablesOfOtherGateways(keys: String, hint: String) throws {
        let loaded = try load("path: '/', \(keys)")
        #expect(loaded.warnings.map { $0.hint.contains(hint) } == [true])
    }

    @Test(arguments: [
        ("cors: true, responseHeaders: { remove: ['Access-Control-Allow-Origin'] }", "cors sets it"),
        ("cors: { origins: ['https://a.test'], credentials: true, headers: ['*'] }", "as a wildcard"),
    ])
    func warnsAboutIneffectiveCORSSettings(keys: String, message: String) throws {
        #expect(try load("path: '/', \(keys)").warnings.map { $0.message.contains(message) } == [true])
    }

    @Test func textWithBracesAndDollarsStaysText() throws {
        let body = "$1 {user_id} {a:b} {{host} {\"a\": 1} $.get"
        let loaded = try load("path: '/{id}', respond: { body: '\(body)' }")
        #expect(
            loaded.value.routes[0].action
                == .respond(FixedRouteResponse(body: Template(body.replacing("{{", with: "{")))))
        #expect(loaded.warnings.isEmpty)
    }

    @Test(arguments: [
        "path: '/{id}'", "path: '/', redirect: { to: '/{port}' }", "path: '/', redirect: { to: '/{arg}[a]' }",
        "path: '/', cors: { origins: ['null'] }", "path: '/', cors: { origins: ['http://localhost:*'] }",
    ])
    func acceptsParametersPlaceholdersAndOriginPatterns(keys: String) throws {
        #expect(throws: Never.self) { try load(keys) }
    }

    @Test func inheritedTextIsStoredOnce() throws {
        let page = String(repeating: "x", count: 1000)
        let routes = try RouteFile.read(
            "{ path: '/a', respond: {} }, { path: '/b', respond: {} }",
            "routeDefaults: { errors: { '500': { body: '\(page)' } } }"
        ).routes
        let addresses = routes.map {
            $0.behavior.errors[0].body.parts.withUnsafeBufferPointer { Int(bitPattern: $0.baseAddress) }
        }
        #expect(addresses[0] == addresses[1])
    }

    @Test func randomPatternsAndTemplatesNeverTrap() {
        var random = RandomSource(seed: 46)
        let pieces = [
            "/", "{", "}", "id", ":", "[", "]", "{id}", "{rest}", "{header}", "?", "%", "\\\\", ".", "$", "é",
        ]
        var validCount = 0
        func text() -> String {
            (0..<random.below(6)).map { _ in pieces[Int(random.below(UInt32(pieces.count)))] }.joined()
        }
        for _ in 0..<300 {
            for keys in ["path: '/\(text())'", "path: '/{id}', rewrite: { path: '/\(text())' }"]
            where (try? load(keys)) != nil {
                validCount += 1
            }
        }
        #expect(validCount > 100)
    }
}
