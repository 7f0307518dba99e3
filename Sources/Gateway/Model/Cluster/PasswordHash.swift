import CCrypt
import Glibc

/// A salted hash of a password: yescrypt, which takes about 25 ms to verify, or an imported one.
package struct PasswordHash: Equatable, Sendable {
    package enum Limit {
        /// The allowed password length in characters. libcrypt accepts at most 511 bytes.
        package static let password = 8...100
        package static let textBytes = Int(CRYPT_OUTPUT_SIZE)
    }

    /// The hash in crypt(5) format: method, cost, salt and digest.
    package let text: String

    /// Wraps an existing password hash in crypt(5) format.
    package init(text: String) { self.text = text }

    /// Hashes `password` with yescrypt, using a random salt and libcrypt's default cost. Returns nil if there is not
    /// enough memory.
    package init?(of password: String) {
        guard let setting = crypt_gensalt_ra("$y$", 0, nil, 0) else { return nil }
        defer { free(setting) }
        guard let text = Self.hash(Array(password.utf8), by: setting) else { return nil }
        self.text = text
    }

    /// A dummy hash to verify against when the user name is unknown, so that response times do not reveal which names
    /// exist.
    package static let decoy = PasswordHash(
        text: "$y$j9T$Qm7sT2kLx9ZbNf4WcVhR8/$D92VLM9bogcufKTQgEZiEzaSVEmVHCyv.ApfPb5o/k9")

    package func matches(_ password: [UInt8]) -> Bool {
        // Reject NUL bytes, because libcrypt would truncate the password at the first one.
        guard !password.contains(0), password.count < CRYPT_MAX_PASSPHRASE_SIZE else { return false }
        return text
            == (text.hasPrefix(Self.apachePrefix) ? Self.apacheHash(password, by: text) : Self.hash(password, by: text))
    }

    private static func hash(_ password: [UInt8], by setting: UnsafePointer<CChar>) -> String? {
        var data: UnsafeMutableRawPointer?
        var size: Int32 = 0
        defer { free(data) }
        let phrase = password.map { CChar(bitPattern: $0) } + [0]
        return crypt_ra(phrase, setting, &data, &size).map { String(cString: $0) }
    }
}
