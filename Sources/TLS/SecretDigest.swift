import COpenSSL

/// The SHA-256 digest of a secret that has enough entropy to make a brute-force search infeasible.
public struct SecretDigest: Equatable, Sendable {
    public static let byteCount = 32

    /// The digest as four little-endian 64-bit words.
    public let words: InlineWords

    public struct InlineWords: Hashable, Sendable {
        public var first: UInt64 = 0
        public var second: UInt64 = 0
        public var third: UInt64 = 0
        public var fourth: UInt64 = 0

        public init() {}
    }

    public init(_ words: InlineWords) { self.words = words }

    /// Hashes the secret without allocating, in a fraction of a microsecond.
    public init(of secret: UnsafeRawBufferPointer) {
        var words = InlineWords()
        withUnsafeMutableBytes(of: &words) { gw_sha256(secret.baseAddress, secret.count, $0.baseAddress) }
        self.words = words
    }

    public init(of secret: String) { self = Array(secret.utf8).withUnsafeBytes { SecretDigest(of: $0) } }
}
