import Gateway
import Posix
import TLS
import Testing

/// Tests which problems with this node's certificate files reject a configuration change, and which only cause a
/// warning.
@Suite struct CertificateDiagnosticsTests {
    private let secrets: TestPKI

    init() throws {
        secrets = try TestPKI()
        try secrets.issue("other", for: ["other.test"], days: 30)
        try secrets.issue("server", for: ["test"], days: 30)
    }

    private func gateway(
        _ certificates: [String], clients: String? = nil, authority: String? = nil
    ) throws -> GatewayConfiguration {
        let pairs = certificates.map(secrets.pair).map { "{certificate: \"\($0.certificate)\", key: \"\($0.key)\"}" }
        let asked = clients.map { ", clientCertificates: {mode: \"required\", authority: \"\($0)\"}" } ?? ""
        let tls = authority.map { ", tls: {authority: \"\($0)\"}" } ?? ""
        let text = """
            {
              listeners: [{name: "web", port: 8443, tls: {certificates: [\(pairs.joined(separator: ","))]\(asked)}}],
              routes: [{path: "/", upstream: "app"}],
              upstreams: [{name: "app", backends: [{address: "127.0.0.1:9000"}]\(tls)}],
            }
            """
        return try GatewayConfiguration.read(Array(text.utf8), file: "gateway.json5")
    }

    @Test func changeIsRefusedOnlyForWhatItBringsIn() throws {
        let nowhere = secrets.directory + "/nowhere.crt"
        let authority = secrets.authorityFile
        let former = try gateway(["server"], clients: authority, authority: authority)
        let good = former.certificateFindings()
        #expect(good.problems == [] && good.warnings == [])
        try replaceFile(secrets.pair("server").certificate, with: [])
        let known = former.certificateFindings(replacing: former)
        #expect(known.problems == [])
        #expect(known.warnings.count == 1 && known.warnings[0].contains("server.crt: not a PEM certificate"))
        #expect(former.certificateFindings().problems == known.warnings)
        let better = try gateway(["server", "other"], clients: authority).certificateFindings(replacing: former)
        #expect(better.problems == [] && better.warnings.count == 1)
        let worse = try gateway(["server", "absent"], clients: nowhere, authority: nowhere)
        let problems = worse.certificateFindings(replacing: former).problems
        #expect(
            problems.map { $0.prefix { $0 != ":" } } == ["listeners[0].tls", "listeners[0].tls", "upstreams[0].tls"])
        #expect(problems[0].contains("absent.crt") && problems[1].contains(nowhere) && problems[2].contains(nowhere))
    }

    @Test func endIsSaidTwoWeeksAhead() throws {
        let gateway = try gateway(["server", "other"])
        let end = try ServerCertificate(secrets.pair("server")).end.seconds
        let file = secrets.pair("server").certificate
        try secrets.issue("other", for: ["other.test"], days: 90)
        #expect(gateway.certificateFindings(at: end - 15 * 86_400).warnings == [])
        let soon = gateway.certificateFindings(at: end - 14 * 86_400)
        #expect(soon.problems == [] && soon.warnings.count == 1)
        #expect(soon.warnings[0].hasPrefix("listeners[0].tls: \(file) expires on 20"))
        let late = gateway.certificateFindings(at: end)
        #expect(late.problems == [] && late.warnings[0].hasPrefix("listeners[0].tls: \(file) expired on 20"))
    }

    /// When the chain is served, an unreadable certificate and all that follow it are silently left out.
    @Test func brokenChainIsNotBroughtIn() throws {
        let gateway = try gateway(["server"])
        let file = secrets.pair("server").certificate
        let own = try readFile(file, limit: 1 << 20)
        try replaceFile(file, with: own + (try readFile(secrets.authorityFile, limit: 1 << 20)).dropLast(60))
        #expect(
            gateway.certificateFindings().problems.first?.contains("cannot read certificate 2 in the file") == true)
        #expect(gateway.certificateFindings(replacing: gateway).problems == [])
    }
}
