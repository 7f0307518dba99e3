import Posix
import Synchronization
import TLS
import Testing

/// Client authentication on a listener, by certificate or by resumed session.
@Suite struct ClientCertificateTests {
    private typealias Mode = TLSServerSettings.ClientCertificates.Mode

    private let secrets: TestPKI

    init() throws {
        secrets = try TestPKI()
        try secrets.issue("client", for: [])
    }

    private func server(_ name: String, _ mode: Mode, authority: String? = nil) throws -> TLSServerContext {
        let authority = authority ?? secrets.authorityFile
        return try secrets.server(of: name) { $0.clientCertificates = .init(authority: authority, mode: mode) }
    }

    /// Establishes a session with one listener and offers it to another.
    private func offer(_ client: TLSClientContext, from one: TLSServerContext, to other: TLSServerContext) throws -> InMemoryHandshake {
        let first = try InMemoryHandshake(client, one)
        #expect(first.fault == nil && !first.isResumed, "\(first.explanation)")
        let session = try #require(first.session)
        return try InMemoryHandshake(client, other, resuming: session)
    }

    @Test func sessionIsGoodOnlyWhereItWasDecided() throws {
        let anonymous = try secrets.client()
        let open = try server("customers-of-the-shop-in-town", .optional)
        #expect(try offer(anonymous, from: open, to: server("customers-of-the-shop-in-town", .optional)).isResumed)
        // The two listener names share a long prefix, and the CA is the same.
        let elsewhere = try offer(anonymous, from: open, to: server("customers-of-the-shop-abroad", .required))
        #expect(!elsewhere.isResumed && elsewhere.fault == .clientCertificate)
        #expect(elsewhere.explanation == "it sent no certificate")
        let stricter = try offer(anonymous, from: open, to: server("customers-of-the-shop-in-town", .required))
        #expect(!stricter.isResumed && stricter.fault == .clientCertificate)
    }

    @Test func sessionEndsWithItsAuthority() throws {
        let certified = try secrets.client(certificate: "client")
        let other = CustomCertificate([("CN", "other")], isAuthority: true)
        let file = secrets.pair("other")
        try other.write(file)
        let again = try offer(
            certified, from: server("web", .required), to: server("web", .required, authority: file.certificate))
        #expect(!again.isResumed && again.fault == .clientCertificate)
    }

    @Test func sessionEndsWithTheCertificateAndAfterADay() throws {
        let day = 86_400
        let now = Mutex(0)
        let tickets = SessionTicketKeyRing { now.withLock { $0 } }
        let settings = TLSServerSettings(
            certificates: [secrets.pair("server")],
            clientCertificates: .init(authority: secrets.authorityFile, mode: .required))
        let server = try TLSServerContext(
            settings, [ServerCertificate(secrets.pair("server"))], clients: ClientCABundle(secrets.authorityFile),
            name: "web", tickets: tickets)
        let client = try secrets.client(certificate: "client")
        func shakeHands(at seconds: Int, _ session: TLSClientSession?) throws -> InMemoryHandshake {
            now.withLock { $0 = seconds }
            return try InMemoryHandshake(client, server, resuming: session)
        }
        let end = try ServerCertificate(secrets.pair("client")).end.seconds
        let early = try #require(try shakeHands(at: end - 5 * day, nil).session)
        let resumed = try shakeHands(at: end - 4 * day - 1, early)
        #expect(resumed.isResumed && resumed.subject == "CN=test node 1")
        #expect(try !shakeHands(at: end - 4 * day, early).isResumed)
        // Resuming a session does not extend its lifetime.
        #expect(try !shakeHands(at: end - 4 * day, resumed.session).isResumed)
        let late = try #require(try shakeHands(at: end - 100, nil).session)
        #expect(try shakeHands(at: end - 1, late).isResumed)
        #expect(try !shakeHands(at: end, late).isResumed)
    }

    @Test func longSubjectIsRefusedAndNotCut() throws {
        func handshake(units count: Int) throws -> InMemoryHandshake {
            let units = (0..<count).map { _ in (field: "OU", value: String(repeating: "u", count: 60)) }
            let client = CustomCertificate([("CN", "client")] + units)
            try client.write(secrets.pair("long"))
            return try InMemoryHandshake(
                secrets.client(certificate: "long"),
                server("web", .optional, authority: secrets.pair("long").certificate))
        }
        let short = try handshake(units: 15)
        #expect(short.fault == nil && short.subject.utf8.count == 9 + 15 * 64)
        let long = try handshake(units: 16)
        #expect(long.fault == .clientCertificate && long.subject == "")
        #expect(long.explanation == "the subject of its certificate is longer than 1024 bytes")
    }

    @Test func intermediateAuthorityIsBelievedAlone() throws {
        let root = CustomCertificate([("CN", "root")], isAuthority: true)
        let issuing = CustomCertificate([("CN", "issuing")], issuer: root, isAuthority: true)
        let authority = secrets.pair("issuing")
        try issuing.write(authority)
        try CustomCertificate([("CN", "anna")], issuer: issuing).write(secrets.pair("anna"))
        let anna = try InMemoryHandshake(
            secrets.client(certificate: "anna"), server("web", .required, authority: authority.certificate))
        #expect(anna.fault == nil && anna.subject == "CN=anna")
        try CustomCertificate([("CN", "eve")], issuer: root).write(secrets.pair("eve"))
        let eve = try InMemoryHandshake(
            secrets.client(certificate: "eve"), server("web", .required, authority: authority.certificate))
        #expect(eve.fault == .clientCertificate && eve.explanation.hasPrefix("its certificate is refused: "))
    }

    /// The backend's certificate comes from an intermediate CA whose root is not in the CA file.
    @Test func intermediateAuthorityOfBackendsIsBelievedAlone() throws {
        let root = CustomCertificate([("CN", "root")], isAuthority: true)
        let issuing = CustomCertificate([("CN", "issuing")], issuer: root, isAuthority: true)
        try issuing.write(secrets.pair("issuing"))
        try CustomCertificate([("CN", "backend.test")], issuer: issuing).write(secrets.pair("server"))
        func client(_ authority: String) throws -> TLSClientContext {
            try TLSClientContext(TLSClientSettings(authority: authority, serverName: "backend.test"))
        }
        #expect(try InMemoryHandshake(client(secrets.pair("issuing").certificate), secrets.server()).fault == nil)
        let stranger = try InMemoryHandshake(client(secrets.authorityFile), secrets.server())
        #expect(stranger.fault == .alert && stranger.explanation.hasPrefix("it sent a fatal alert: unknown CA; "))
    }
}
