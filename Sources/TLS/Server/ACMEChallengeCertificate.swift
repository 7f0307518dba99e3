import COpenSSL
import Posix

/// The self-signed certificate that proves control of a domain in an ACME tls-alpn-01 challenge (RFC 8737).
public final class ACMEChallengeCertificate: @unchecked Sendable {
    let certifiedKey: CertifiedKey

    /// Creates the challenge certificate for the domain `name`. It contains the SHA-256 digest of the ACME key
    /// authorization.
    public init(name: String, keyAuthorization: String) throws(TLSError) {
        let key = try PrivateKey.generate()
        let builder = try CertificateAuthority.CertificateBuilder(
            subject: "ACME challenge", publicKey: key, start: 0, days: 1)
        let digest = SHA256.digest(of: Array(keyAuthorization.utf8)).map { String($0, radix: 16, digits: 2) }
        try builder.addExtensions(
            issuer: builder.certificate,
            [
                (NID_subject_alt_name, "DNS:\(name)"),
                // The prefix 0420 is the DER header of a 32-byte OCTET STRING.
                (Self.acmeIdentifierNID, "critical,DER:0420" + digest.joined()),
            ])
        try builder.sign(issuer: builder.certificate, key)
        certifiedKey = CertifiedKey(chain: [builder.certificate], key: key)
    }

    /// The NID of the `acmeIdentifier` extension, which is registered here because OpenSSL does not know it.
    private static let acmeIdentifierNID: Int32 = {
        let oid = "1.3.6.1.5.5.7.1.31"
        let known = OBJ_txt2nid(oid)
        return known == NID_undef ? OBJ_create(oid, "acmeIdentifier", "ACME identifier") : known
    }()

    /// The ALPN extension of a client that offers only `acme-tls/1`: the list's length, the name's length, then the
    /// name.
    private static let alpnExtension: [UInt8] = [0, 11, 10] + Array("acme-tls/1".utf8)

    /// Returns whether the ClientHello that is being processed requests the challenge certificate.
    static func isRequested(by ssl: OpaquePointer) -> Bool {
        var start: UnsafePointer<UInt8>?
        var count = 0
        let type = UInt32(TLSEXT_TYPE_application_layer_protocol_negotiation)
        guard SSL_client_hello_get0_ext(ssl, type, &start, &count) == 1 else { return false }
        return UnsafeBufferPointer(start: start, count: count).elementsEqual(alpnExtension)
    }

    /// The ALPN callback for challenge handshakes. It selects the only protocol that the client offered.
    static let selectProtocol: SSL_CTX_alpn_select_cb_func = { _, selected, selectedLength, offered, _, _ in
        guard let selected, let selectedLength, let offered else { return SSL_TLSEXT_ERR_NOACK }
        selected.pointee = offered + 1
        selectedLength.pointee = offered[0]
        return SSL_TLSEXT_ERR_OK
    }
}
