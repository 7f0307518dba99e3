import COpenSSL

/// The SHA-256 digest of a secret that has enough entropy to make a brute-force search infeasible.
package struct SecretDigest: Equatable, Sendable {
    package static let byteCount = 32

    /// The digest as four little-endian 64-bit words.
    package let words: InlineWords

    package struct InlineWords: Equatable, Sendable {
        package var first: UInt64 = 0
        package var second: UInt64 = 0
        package var third: UInt64 = 0
        package var fourth: UInt64 = 0

        package init() {}
    }

    package init(_ words: InlineWords) { self.words = words }

    /// Hashes the secret without allocating, in a fraction of a microsecond.
    package init(of secret: UnsafeRawBufferPointer) {
        var words = InlineWords()
        withUnsafeMutableBytes(of: &words) { gw_sha256(secret.baseAddress, secret.count, $0.baseAddress) }
        self.words = words
    }

    package init(of secret: String) { self = Array(secret.utf8).withUnsafeBytes { SecretDigest(of: $0) } }
}
