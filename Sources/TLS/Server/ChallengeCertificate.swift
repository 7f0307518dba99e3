import COpenSSL
import Posix

/// What an authority asks a server for in a handshake of its own, to see that it is the one of a name (RFC 8737).
package final class ChallengeCertificate: @unchecked Sendable {
    let credentials: Credentials

    /// - Parameter authorization: what the authority wants to see the digest of.
    package init(name: String, authorization: String) throws(TLSFailure) {
        let key = try PrivateKey.make()
        let draft = try CertificateAuthority.Draft(subject: "ACME challenge", publicKey: key, start: 0, days: 1)
        let digest = SHA256.digest(of: Array(authorization.utf8)).map { String($0, radix: 16, digits: 2) }
        try draft.extend(
            issuer: draft.certificate,
            [
                (NID_subject_alt_name, "DNS:\(name)"),
                // An octet string of 32 bytes.
                (Self.identifier, "critical,DER:0420" + digest.joined()),
            ])
        try draft.sign(issuer: draft.certificate, key)
        credentials = Credentials(chain: [draft.certificate], key: key)
    }

    /// `acmeIdentifier`, which OpenSSL does not know.
    private static let identifier: Int32 = {
        let number = "1.3.6.1.5.5.7.1.31"
        let known = OBJ_txt2nid(number)
        return known == NID_undef ? OBJ_create(number, "acmeIdentifier", "ACME identifier") : known
    }()

    /// As a client offers it that wants nothing else: names with their length in front, and the length of all.
    private static let offer: [UInt8] = [0, 11, 10] + Array("acme-tls/1".utf8)

    /// Whether the client whose greeting is being read asks for this one.
    static func isWanted(by ssl: OpaquePointer) -> Bool {
        var start: UnsafePointer<UInt8>?
        var count = 0
        let type = UInt32(TLSEXT_TYPE_application_layer_protocol_negotiation)
        guard SSL_client_hello_get0_ext(ssl, type, &start, &count) == 1 else { return false }
        return UnsafeBufferPointer(start: start, count: count).elementsEqual(offer)
    }

    /// Agrees on the one protocol that was offered.
    static let chooseProtocol: SSL_CTX_alpn_select_cb_func = { _, chosen, chosenCount, offered, _, _ in
        guard let chosen, let chosenCount, let offered else { return SSL_TLSEXT_ERR_NOACK }
        chosen.pointee = offered + 1
        chosenCount.pointee = offered[0]
        return SSL_TLSEXT_ERR_OK
    }
}
