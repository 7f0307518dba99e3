import Glibc
import Posix
import TLS
import Testing
import gwnode

/// Tests what a TLS listener serves when some of its files are unusable.
@Suite struct ListenerTLSStateTests {
    private typealias CertificateFiles = TLSServerSettings.CertificateFiles

    private let tickets = SessionTicketKeyRing()
    private let made: [String: ServerCertificate]
    private let clients: ClientCABundle

    init() throws {
        let directory = "/tmp/gwnode-test-\(UInt64.random(in: 0...UInt64.max))"
        try makeDirectories(directory)
        let authority = try CertificateAuthority.make(name: "test", days: 1).authority
        var made: [String: ServerCertificate] = [:]
        for letter in ["a", "b", "c"] {
            let (certificate, key) = try authority.issue(for: CertificateNodeName(cluster: "c", node: 1), hosts: [], days: 1)
            let files = CertificateFiles(certificate: "\(directory)/\(letter).crt", key: "\(directory)/\(letter).key")
            try replaceFile(files.certificate, with: certificate.text)
            try replaceFile(files.key, with: key.text)
            made[letter] = try ServerCertificate(files)
        }
        clients = try ClientCABundle("\(directory)/a.crt")
        for letter in made.keys { for end in ["crt", "key"] { unlink("\(directory)/\(letter).\(end)") } }
        rmdir(directory)
        self.made = made
    }

    private func files(_ letters: String) -> [CertificateFiles] { letters.map { made["\($0)"]!.files! } }

    private func secure(
        _ wanted: String, usable: String, after former: ListenerTLSState? = nil,
        asking mode: TLSServerSettings.ClientCertificates.Mode? = nil, _ clients: ClientCABundle? = nil
    ) -> ListenerTLSState? {
        let asked = mode.map { TLSServerSettings.ClientCertificates(authority: "/ca.crt", mode: $0) }
        let certificates = usable.map { made["\($0)"]! }
        return ListenerTLSState(
            "web", TLSServerSettings(certificates: files(wanted), clientCertificates: asked),
            certificates: Dictionary(uniqueKeysWithValues: certificates.map { ($0.files!, $0) }), clients: clients,
            former: former, tickets: tickets)
    }

    private func served(_ listener: ListenerTLSState?) -> [CertificateFiles]? { listener?.certificates.compactMap(\.files) }

    @Test func eachCertificateStandsForItself() {
        #expect(served(secure("abc", usable: "ac")) == files("ac"))
        #expect(served(secure("a", usable: "")) == nil)
    }

    @Test func formerOnesGoOnUntilNewOnesCanBeUsed() {
        let first = secure("a", usable: "a")
        let second = secure("b", usable: "", after: first)
        #expect(served(second) == files("a") && second?.bridged == Set(files("b")))
        let third = secure("b", usable: "", after: second)
        #expect(served(third) == files("a") && third?.bridged == Set(files("b")))
        let fourth = secure("b", usable: "b", after: third)
        #expect(served(fourth) == files("b") && fourth?.bridged == [])
    }

    /// A certificate that was never usable does not keep a removed certificate in use as its fallback.
    @Test func whatIsTakenAwayIsGone() {
        let first = secure("ab", usable: "a")
        let second = secure("cb", usable: "c", after: first)
        #expect(served(second) == files("c") && second?.bridged == [])
    }

    @Test func nobodyIsLetInByLaxerRulesThanWanted() {
        let open = secure("a", usable: "a", asking: .optional, clients)
        #expect(open?.clients != nil)
        #expect(secure("a", usable: "a", after: open, asking: .required, nil) == nil)
        let anonymous = secure("a", usable: "a", after: open, asking: .optional, nil)
        #expect(served(anonymous) == files("a") && anonymous?.clients == nil)
        #expect(secure("a", usable: "a", after: open, asking: .required, clients) != nil)
    }
}
