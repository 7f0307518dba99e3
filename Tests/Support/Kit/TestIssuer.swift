import COpenSSL
import HTTP
import Posix

/// Signs JWTs with a shared secret, for tests.
struct TestIssuer {
    var id = "one"
    var secret = Array("a secret that is long enough for it".utf8)

    var jwk: String { "{\"kty\": \"oct\", \"kid\": \"\(id)\", \"k\": \"\(Base64.url.encode(secret))\"}" }
    var keys: String { "{\"keys\": [\(jwk)]}" }

    /// - Parameters:
    ///   - claims: The JSON members of the claims, without braces. `exp` is appended.
    ///   - lifetime: The number of seconds from now until the token expires.
    func token(_ claims: String, algorithm: String = "HS256", lifetime: Int64 = 1000) -> String {
        let expiry = WallTime.now().millisecondsSince1970 / 1000 + lifetime
        return sign("{\"alg\": \"\(algorithm)\", \"kid\": \"\(id)\"}", "{\(claims), \"exp\": \(expiry)}")
    }

    func sign(_ header: String, _ claims: String) -> String {
        let signed = [header, claims].map { Base64.url.encode(Array($0.utf8)) }.joined(separator: ".")
        var (hash, count) = ([UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE)), UInt32(0))
        HMAC(EVP_sha256(), secret, Int32(secret.count), Array(signed.utf8), signed.utf8.count, &hash, &count)
        return "\(signed).\(Base64.url.encode(Array(hash[..<Int(count)])))"
    }
}
