import Configuration
import Model
import Posix
import Testing

/// The settings that users of HAProxy, nginx and keepalived need.
@Suite struct SwitchingSettingsTests {
    private static let web = "listeners: [{ name: 'web', port: 80 }]"

    private static func load(_ members: String) throws(ConfigurationProblems) -> LoadedConfiguration<
        GatewayConfiguration
    > {
        try GatewayConfiguration.load(Array("{ \(members) }".utf8), file: "g", as: .new)
    }

    private static func withRoute(_ keys: String) -> String {
        "\(web), routes: [{ path: '/', upstream: '10.0.0.1:80', \(keys) }]"
    }

    private static func withListeners(_ keys: String...) -> String {
        let listeners = keys.enumerated().map { "{ name: 'l\($0)', \($1) }" }
        return "routes: [], listeners: [\(listeners.joined(separator: ", "))]"
    }

    private static func tls(askingOn host: String) -> String {
        "port: 443, tls: { certificates: ['a'], clientCertificates: { authority: '/ca', mode: 'required', hosts: ['\(host)'] } }"
    }

    private static let validSettings: [String] = [
        "virtualAddresses: ['10.0.0.1']",
        "\(web), routes: [], virtualAddresses: ['10.0.0.1/24']",
        "\(web), routes: [], virtualAddresses: [{ address: '10.0.0.1', needs: ['127.0.0.1:53'], prefer: 'gw1' }]",
        "\(web), routes: [], virtualAddresses: \((1...17).map { "10.0.0.\($0)" })",
        "\(web), routes: [], clients: { forwardedField: 'header:X-Client' }",
        withListeners("port: 80, addresses: ['10.0.0.1']", "port: 80, addresses: ['10.0.0.2']"),
        withListeners("port: '20000-20199', forwardTo: '10.0.0.21'"),
        withListeners("port: 25, forwardTo: '10.0.0.21:25', idleTimeout: '8h'"),
        withListeners("port: 80, clients: { trustedProxies: ['10.0.0.0/8'] }"),
        withRoute("clientSubjects: ['*']"),
        withRoute("precedesRedirect: true"),
        withRoute("accessLog: { hideQuery: ['key'] }"),
        withRoute("rewrite: { cookies: { secure: true } }"),
        withRoute("match: { headers: { A: '${secret:a}' } }"),
        withRoute("requestHeaders: { set: { A: '{clientCertificate}' } }"),
    ]

    @Test(arguments: validSettings) func thePreviousReleaseReadsEachSetting(members: String) throws {
        #expect(try Self.load(members).levelRequirement == nil)
    }

    @Test func aPathParameterKeepsItsName() throws {
        let template = try Template(parsing: "{clientCertificate}", parameters: ["clientCertificate"])
        #expect(template.captures.map(\.source) == [.pathParameter])
    }

    private static let mistakes: [(members: String, message: String)] = [
        (withListeners("port: '80-90'", "port: 85, addresses: ['10.0.0.1']"), "is listed twice"),
        (withListeners("port: '90-80'"), "is not a range of ports"),
        (withListeners("port: '1-60000'"), "use smaller ranges"),
        (withListeners("port: 80, address: '10.0.0.1'"), "addresses"),
        (withListeners("port: 80, idleTimeout: '1h'"), "is for listeners with forwardTo"),
        ("virtualAddresses: ['10.0.0.0/24']", "is a network"),
        ("virtualAddresses: ['10.0.0.1/24 dev eth0']", "omit the options"),
        ("virtualAddresses: [{ address: '10.0.0.1', priority: 100 }]", "prefer"),
        (withRoute("clientSubjects: ['backup']"), "is not a subject"),
        (withRoute("clientSubjects: ['issuer:']"), "is not a subject"),
        (withRoute("clientSubjects: ['URI:spiffe://example.org*']"), "is not a subject"),
        (withListeners(tls(askingOn: "10.0.0.1")), "no IP address"),
        (withListeners(tls(askingOn: "a.test") + ", forwardTo: '10.0.0.1:25'"), "under another name"),
        (withRoute("requestHeaders: { remove: ['traceparent'] }"), "tracing.traceparent"),
    ]

    @Test(arguments: mistakes) func mistakesAreExplained(members: String, message: String) {
        let error = #expect(throws: ConfigurationProblems.self) { try Self.load(members) }
        #expect(error?.problems.contains { $0.description.contains(message) } == true, "\(String(describing: error))")
    }

    @Test(arguments: [
        ("{ path: '/', files: { root: '/srv', index: 'index.php' } }", "source code")
    ])
    func trapsGetAWarning(routes: String, message: String) throws {
        #expect(try Self.load("\(Self.web), routes: [\(routes)]").warnings.contains { "\($0)".contains(message) })
    }

    @Test(arguments: [
        ("*", []), ("O = Example , CN=a=b", ["CN=a=b", "O=Example"]), ("O=A\\, B+OU=c", ["O=A\\, B", "OU=c"]),
        ("CN=Jörg", ["CN=J\\C3\\B6rg"]),
    ])
    func subjectsAreSpelledAsOpenSSLDoes(text: String, attributes: [String]) {
        #expect(SubjectPattern(text)?.attributes == attributes)
    }

    @Test func acceptsNamesIssuersAndHostsOfClientCertificates() throws {
        let rules: [String] = ["DNS:a.test", "issuer:CN=a"].map { Self.withRoute("clientSubjects: ['\($0)']") }
        for members in rules + [Self.withListeners(Self.tls(askingOn: "a.test"))] {
            #expect(throws: Never.self) { try Self.load(members) }
        }
    }

    @Test func randomSubjectPatternsReadBackFromTheirDescriptions() {
        let pieces: [String] = [
            "CN=a", "O=é", "issuer:", "DNS:", "URI:", "email:", "*", ".", "/", "@", ",", ",", "+", " ",
        ]
        var random = RandomSource(seed: 1)
        for _ in 0..<5000 {
            let count = Int.random(in: 0...7, using: &random)
            let text: String = (0..<count).compactMap { _ in pieces.randomElement(using: &random) }.joined()
            guard let pattern = SubjectPattern(text) else { continue }
            #expect(SubjectPattern(pattern.description) == pattern, "\(text)")
            #expect(pattern.description != "*" || text == "*", "\(text)")
        }
    }
}
