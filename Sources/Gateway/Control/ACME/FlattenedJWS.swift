import COpenSSL
import FoundationEssentials
import HTTP
import TLS

/// A JSON Web Signature in the flattened JSON serialization that ACME requires (RFC 7515 section 7.2.2).
struct FlattenedJWS: Encodable {
    var protected: String
    var payload: String
    var signature: String

    private struct Header: Encodable {
        var alg: String
        var nonce: String?
        var url: String
        var jwk: PublicJWK?
        var kid: String?
    }

    /// Signs an ACME request with the account key.
    ///
    /// - Parameters:
    ///   - payload: The request body, or nil for a POST-as-GET request.
    ///   - account: The account URL, or nil if the account is not registered yet.
    init(
        _ payload: [UInt8]?, to address: String, nonce: String, key: PrivateKey, account: String?
    ) throws(TLSError) {
        let header = Header(
            alg: "ES256", nonce: nonce, url: address, jwk: account == nil ? PublicJWK(key) : nil, kid: account)
        protected = Base64.url.encode(ACMEMessages.encode(header))
        self.payload = payload.map { Base64.url.encode($0) } ?? ""
        signature = Base64.url.encode(try key.signature(of: Array("\(protected).\(self.payload)".utf8)))
    }

    /// Creates the external account binding that ties the ACME account key `key` to an existing account at the CA (RFC
    /// 8555 section 7.3.4).
    init(binding key: PrivateKey, to account: ACMEIssuanceStateMachine.ExternalAccount, address: String) {
        protected = Base64.url.encode(ACMEMessages.encode(Header(alg: "HS256", url: address, kid: account.id)))
        payload = Base64.url.encode(ACMEMessages.encode(PublicJWK(key)))
        let text = Array("\(protected).\(payload)".utf8)
        var (mac, count) = ([UInt8](repeating: 0, count: 32), 0)
        EVP_Q_mac(
            nil, "HMAC", nil, "SHA256", nil, account.key, account.key.count, text, text.count, &mac, mac.count, &count
        )
        signature = Base64.url.encode(mac)
    }
}

/// A P-256 public key as a JSON Web Key (RFC 7517).
struct PublicJWK: Encodable {
    // The JSON Web Key's members are declared in the lexicographic order that its thumbprint (RFC 7638) requires.
    var crv = "P-256"
    var kty = "EC"
    var x: String
    var y: String

    init(_ key: PrivateKey) {
        let point = key.publicPoint
        x = Base64.url.encode(Array(point.prefix(point.count / 2)))
        y = Base64.url.encode(Array(point.suffix(point.count / 2)))
    }

    /// The base64url-encoded SHA-256 thumbprint of the key (RFC 7638).
    var thumbprint: String {
        let text = Array(#"{"crv":"\#(crv)","kty":"\#(kty)","x":"\#(x)","y":"\#(y)"}"#.utf8)
        var digest = [UInt8](repeating: 0, count: 32)
        EVP_Digest(text, text.count, &digest, nil, EVP_sha256(), nil)
        return Base64.url.encode(digest)
    }
}
