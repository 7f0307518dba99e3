import Glibc
import Posix
import Proxy
import TLS

/// A CA and a server certificate for one test, stored in a temporary directory.
final class TestPKI {
    let directory: String
    private let authority: CertificateAuthority
    let tickets = SessionTicketKeyRing()

    /// If `GWNODE_TEST_TLS` is set, all data path tests connect to the gateway over TLS.
    static let isTLSForced = getenv("GWNODE_TEST_TLS") != nil
    static var scheme: String { isTLSForced ? "https" : "http" }
    static var ifTLSForced: TestPKI? { isTLSForced ? try! TestPKI() : nil }

    /// Creates the CA and a server certificate that is valid for `names`.
    init(_ names: [String] = ["test"], days: Int = 10) throws {
        var template = Array("/tmp/gwnode-test-XXXXXX".utf8CString)
        directory = template.withUnsafeMutableBufferPointer { String(cString: mkdtemp($0.baseAddress!)) }
        authority = try CertificateAuthority.generate(name: "test", days: 100).authority
        try replaceFile(directory + "/ca.crt", with: authority.certificate.pem)
        try issue("server", for: names, days: days)
    }

    deinit {
        guard let folder = opendir(directory) else { return }
        while let entry = readdir(folder) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            unlink("\(directory)/\(name)")
        }
        closedir(folder)
        rmdir(directory)
    }

    @discardableResult
    func issue(
        _ file: String, for names: [String], days: Int = 10, startingInDays start: Int = 0,
        hasAddress: Bool = true
    ) throws -> TLSServerSettings.CertificateFiles {
        let (certificate, key) = try authority.issue(
            for: CertificateNodeName(cluster: "test", node: 1), hosts: names + (hasAddress ? ["127.0.0.1"] : []),
            days: days,
            startingInDays: start)
        let pair = pair(file)
        try replaceFile(pair.certificate, with: certificate.pem)
        try replaceFile(pair.key, with: key.pem)
        return pair
    }

    func issueSelfSigned(_ file: String, for name: String) throws {
        let (selfSigned, key) = try CertificateAuthority.generate(name: name, days: 10)
        try replaceFile(pair(file).certificate, with: selfSigned.certificate.pem)
        try replaceFile(pair(file).key, with: key.pem)
    }

    func pair(_ file: String) -> TLSServerSettings.CertificateFiles {
        TLSServerSettings.CertificateFiles(certificate: "\(directory)/\(file).crt", key: "\(directory)/\(file).key")
    }

    var authorityFile: String { directory + "/ca.crt" }

    func server(
        of listener: String = "web", _ change: (inout TLSServerSettings) -> Void = { _ in }
    ) throws -> TLSServerContext {
        var settings = TLSServerSettings(certificates: [pair("server")])
        change(&settings)
        return try TLSServerContext(
            settings, try settings.certificates.map { try ServerCertificate($0) },
            clientCAs: try settings.clientCertificates.map { try ClientCABundle($0.authority) }, name: listener,
            ticketKeys: tickets)
    }

    func settings(
        of listener: String = "web", _ change: (inout TLSServerSettings) -> Void = { _ in }
    ) throws -> ListenerSettings {
        ListenerSettings(tlsServer: try server(of: listener, change))
    }

    func client(_ name: String? = nil, certificate: String? = nil) throws -> TLSClientContext {
        try TLSClientContext(
            TLSClientSettings(
                authority: authorityFile, serverName: name, certificate: certificate.map { pair($0) }))
    }
}
