import COpenSSL
import FoundationEssentials
import TLS

/// A JSON Web Signature in the form that ACME takes (RFC 7515, section 7.2.2).
struct SignedMessage: Encodable {
    var protected: String
    var payload: String
    var signature: String

    private struct Header: Encodable {
        var alg: String
        var nonce: String?
        var url: String
        var jwk: PublicKeyDocument?
        var kid: String?
    }

    /// - Parameters:
    ///   - payload: nil only reads.
    ///   - account: its address; nil while the authority does not know it.
    init(
        _ payload: [UInt8]?, to address: String, nonce: String, key: PrivateKey, account: String?
    ) throws(TLSFailure) {
        let header = Header(
            alg: "ES256", nonce: nonce, url: address, jwk: account == nil ? PublicKeyDocument(key) : nil, kid: account)
        protected = Base64.url.encode(ACMEMessages.encode(header))
        self.payload = payload.map { Base64.url.encode($0) } ?? ""
        signature = Base64.url.encode(try key.signature(of: Array("\(protected).\(self.payload)".utf8)))
    }

    /// Says that the holder of an account elsewhere wants one with `key` (RFC 8555, section 7.3.4).
    init(binding key: PrivateKey, to account: ACMERun.ExternalAccount, address: String) {
        protected = Base64.url.encode(ACMEMessages.encode(Header(alg: "HS256", url: address, kid: account.id)))
        payload = Base64.url.encode(ACMEMessages.encode(PublicKeyDocument(key)))
        let text = Array("\(protected).\(payload)".utf8)
        var (code, count) = ([UInt8](repeating: 0, count: 32), 0)
        EVP_Q_mac(
            nil, "HMAC", nil, "SHA256", nil, account.key, account.key.count, text, text.count, &code, code.count, &count
        )
        signature = Base64.url.encode(code)
    }
}

/// A public key as RFC 7517 has it.
struct PublicKeyDocument: Encodable {
    // In the order in which a thumbprint has them.
    var crv = "P-256"
    var kty = "EC"
    var x: String
    var y: String

    init(_ key: PrivateKey) {
        let point = key.publicPoint
        x = Base64.url.encode(Array(point.prefix(point.count / 2)))
        y = Base64.url.encode(Array(point.suffix(point.count / 2)))
    }

    /// RFC 7638.
    var thumbprint: String {
        let text = Array(#"{"crv":"\#(crv)","kty":"\#(kty)","x":"\#(x)","y":"\#(y)"}"#.utf8)
        var digest = [UInt8](repeating: 0, count: 32)
        EVP_Digest(text, text.count, &digest, nil, EVP_sha256(), nil)
        return Base64.url.encode(digest)
    }
}
