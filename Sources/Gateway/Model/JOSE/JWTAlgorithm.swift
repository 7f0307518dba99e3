import COpenSSL

/// A JWT signature algorithm (RFC 7518 section 3.1, RFC 8037 section 3.1). The raw value is the `alg` name, which
/// configuration files use too.
package enum JWTAlgorithm: String, Hashable, Sendable, CaseIterable {
    case rs256 = "RS256"
    case rs384 = "RS384"
    case rs512 = "RS512"
    case ps256 = "PS256"
    case ps384 = "PS384"
    case ps512 = "PS512"
    case es256 = "ES256"
    case es384 = "ES384"
    case es512 = "ES512"
    case edDSA = "EdDSA"
    case hs256 = "HS256"
    case hs384 = "HS384"
    case hs512 = "HS512"

    enum Hash {
        case sha256, sha384, sha512

        var method: OpaquePointer? {
            switch self {
            case .sha256: EVP_sha256()
            case .sha384: EVP_sha384()
            case .sha512: EVP_sha512()
            }
        }
    }

    /// The signature scheme of an algorithm, which determines the type of key that it needs.
    enum Scheme {
        case rsa(Hash)
        case rsaPSS(Hash)
        /// ECDSA, where `halfBytes` is the length of each of the signature's two integers, R and S.
        case ecdsa(Hash, halfBytes: Int)
        case eddsa
        case hmac(Hash)
    }

    var scheme: Scheme {
        switch self {
        case .rs256: .rsa(.sha256)
        case .rs384: .rsa(.sha384)
        case .rs512: .rsa(.sha512)
        case .ps256: .rsaPSS(.sha256)
        case .ps384: .rsaPSS(.sha384)
        case .ps512: .rsaPSS(.sha512)
        case .es256: .ecdsa(.sha256, halfBytes: 32)
        case .es384: .ecdsa(.sha384, halfBytes: 48)
        case .es512: .ecdsa(.sha512, halfBytes: 66)
        case .edDSA: .eddsa
        case .hs256: .hmac(.sha256)
        case .hs384: .hmac(.sha384)
        case .hs512: .hmac(.sha512)
        }
    }
}

extension [JWTAlgorithm] {
    /// The algorithms that verify with a public key and need no shared secret.
    package static let asymmetric = JWTAlgorithm.allCases.filter { algorithm in
        if case .hmac = algorithm.scheme { false } else { true }
    }
}
