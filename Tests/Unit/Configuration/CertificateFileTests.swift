import Configuration
import Model
import Posix
import TLS
import Testing

@testable import GatewayTestKit

@Suite struct CertificateFileTests {
    private func load(_ certificate: String, host: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "https", port: 443, tls: { certificates: [\(certificate)] } }],
              routes: [{ host: "\(host)", path: "/", respond: {} }], upstreams: [] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    @Test func oneFileMayHoldChainAndKeyWithoutLineBreaksBetweenThem() throws {
        let pki = try TestPKI(["a.test"], days: 90)
        let (files, combined) = (pki.pair("server"), pki.directory + "/combined.pem")
        let parts = try [files.certificate, pki.authorityFile, files.key].map { try readFile($0, limit: 1 << 16) }
        try replaceFile(combined, with: parts.flatMap { $0.dropLast() })
        #expect(try PEMFile.certificates(combined).count == 2)
        let loaded = try load("{ certificate: '\(combined)' }", host: "a.test")
        let diagnostics = loaded.value.certificateDiagnostics()
        #expect(diagnostics.problems == [] && diagnostics.warnings == [])
    }

    @Test func warnsOfACertificateForNoRoute() throws {
        let pki = try TestPKI(["a.test", "*.w.test"], days: 90)
        let files = "{ certificate: '\(pki.pair("server").certificate)', key: '\(pki.pair("server").key)' }"
        let warned = try ["a.test", "x.w.test", "*.test", "*", "127.0.0.1", "w.test", "*.a.test"].filter {
            try load(files, host: $0).value.certificateDiagnostics().warnings.contains {
                $0.contains("no route's host")
            }
        }
        #expect(warned == ["w.test", "*.a.test"])
    }
}
