import Glibc
import Posix
import TLS
import Testing

/// Tests the error messages for files that do not contain a PEM certificate or key.
@Suite struct PEMDiagnosticsTests {
    private func errorMessage(certificate text: [UInt8]) -> String {
        do throws(TLSError) {
            _ = try Certificate.readAll(text)
            return ""
        } catch { return "\(error)" }
    }

    private func errorMessage(key text: [UInt8]) -> String {
        do throws(TLSError) {
            _ = try PrivateKey.read(text)
            return ""
        } catch { return "\(error)" }
    }

    @Test(arguments: [
        ([], "the file is empty"), ([0x30, 0x82, 1, 2, 0x30, 0x82, 1], "`openssl x509 -inform DER "),
        ([0x30, 0x82, 1, 2, 2, 1, 3], "`openssl pkcs12 "), ([0xff, 0xfe, 0x2d, 0], "UTF-16"),
        ([0x2d, 0, 0x2d, 0], "UTF-16"),
        (Array("-----BEGIN CERTIFICATE REQUEST-----\nMII\n".utf8), "certificate request"),
        (Array("-----BEGIN PKCS7-----\n".utf8), "`openssl pkcs7 "),
        (Array("-----BEGIN EC PRIVATE KEY-----\r\n".utf8), "it is a private key"),
        (Array("hello".utf8), "no line begins with -----BEGIN"),
    ])
    func diagnosesInvalidCertificateFiles(text: [UInt8], expected: String) {
        let message = errorMessage(certificate: text)
        #expect(message.hasPrefix("not a PEM certificate: ") && message.contains(expected), "\(message)")
    }

    @Test(arguments: [
        ([], "the file is empty"), ([0x30, 0x82, 1, 2, 2, 1, 0], "`openssl pkey -inform DER "),
        ([0x30, 0x77, 2, 1, 1, 4], "`openssl pkey -inform DER "),
        (Array("-----BEGIN ENCRYPTED PRIVATE KEY-----\nMII\n-----END".utf8), "passphrase"),
        (Array("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n".utf8), "passphrase"),
        (Array("-----BEGIN OPENSSH PRIVATE KEY-----\n".utf8), "`ssh-keygen "),
        (Array("-----BEGIN PUBLIC KEY-----\n".utf8), "it is a public key"),
        (Array("-----BEGIN CERTIFICATE-----\n".utf8), "it is a certificate"),
    ])
    func diagnosesInvalidKeyFiles(text: [UInt8], expected: String) {
        let message = errorMessage(key: text)
        #expect(message.hasPrefix("not a PEM private key: ") && message.contains(expected), "\(message)")
    }

    @Test func reportsAnUnreadableCertificateInAChain() throws {
        let good = try CertificateAuthority.generate(name: "one", days: 1).authority.certificate.pem
        #expect(Certificate.parseError(in: good + good) == nil)
        let broken = good + Array(good.dropLast(60)) + good
        #expect(try Certificate.readAll(broken).count == 1)
        #expect(
            Certificate.parseError(in: broken)?.description.hasPrefix("cannot read certificate 2 in the file: ") == true
        )
    }

    @Test func reportsWrongChainOrderAndKeyMismatch() throws {
        let directory = "/tmp/gwnode-test-\(UInt64.random(in: 0...UInt64.max))"
        try makeDirectories(directory)
        let files = TLSServerSettings.CertificateFiles(certificate: "\(directory)/a.crt", key: "\(directory)/a.key")
        defer { for path in [files.certificate, files.key, directory] { remove(path) } }
        let authority = try CertificateAuthority.generate(name: "one", days: 1).authority
        let (leaf, key) = try authority.issue(for: CertificateNodeName(cluster: "c", node: 1), hosts: [], days: 1)
        try replaceFile(files.key, with: key.pem)
        func read(_ text: [UInt8]) throws -> String? {
            try replaceFile(files.certificate, with: text)
            do throws(TLSError) { return try ServerCertificate(files).warning } catch { return "\(error)" }
        }
        #expect(try read(leaf.pem + authority.certificate.pem) == nil)
        let reversed = try #require(try read(authority.certificate.pem + leaf.pem))
        #expect(reversed.contains("in the wrong order: number 2 matches the key"), "\(reversed)")
        let mixed = try #require(try read(leaf.pem + leaf.pem))
        #expect(mixed.contains("certificate 2 did not sign certificate 1"))
        // Some editors prepend a UTF-8 byte order mark.
        #expect(try read([0xef, 0xbb, 0xbf] + leaf.pem) == nil)
        let unrelated = try CertificateAuthority.generate(name: "two", days: 1).authority.certificate.pem
        #expect(try read(unrelated)?.hasSuffix("the key does not match the certificate") == true)
    }

    @Test func permissionChangeAltersTheFingerprint() throws {
        let path = "/tmp/gwnode-test-\(UInt64.random(in: 0...UInt64.max))"
        try replaceFile(path, with: [1], mode: 0o644)
        defer { remove(path) }
        let before = FileFingerprint(path)
        #expect(before == FileFingerprint(path))
        // File timestamps advance only every few milliseconds.
        repeat { chmod(path, 0o600) } while FileFingerprint(path) == before && !Task.isCancelled
        #expect(before != FileFingerprint(path))
    }
}
