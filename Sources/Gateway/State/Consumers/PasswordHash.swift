import CCrypt
import Glibc

/// What is kept of a password: enough to know it again, which takes some 25 ms, and too little to find it.
package struct PasswordHash: Equatable, Sendable {
    package enum Limit {
        /// In characters. libcrypt takes 511 bytes.
        package static let password = 8...100
        package static let textBytes = Int(CRYPT_OUTPUT_SIZE)
    }

    /// As system files have it: method, cost, salt and hash.
    package let text: String

    /// Of what was kept.
    package init(text: String) { self.text = text }

    /// With a salt of its own, by yescrypt at the cost that libcrypt has for it. Nil where there is not enough memory.
    package init?(of password: String) {
        guard let setting = crypt_gensalt_ra("$y$", 0, nil, 0) else { return nil }
        defer { free(setting) }
        guard let text = Self.hash(Array(password.utf8), by: setting) else { return nil }
        self.text = text
    }

    /// Takes the place of the hash that nobody has, so that a name that is unknown takes no less time than others.
    package static let decoy = PasswordHash(
        text: "$y$j9T$Qm7sT2kLx9ZbNf4WcVhR8/$D92VLM9bogcufKTQgEZiEzaSVEmVHCyv.ApfPb5o/k9")

    package func matches(_ password: [UInt8]) -> Bool {
        // For libcrypt a zero ends the text.
        !password.contains(0) && Self.hash(password, by: text) == text
    }

    private static func hash(_ password: [UInt8], by setting: UnsafePointer<CChar>) -> String? {
        var data: UnsafeMutableRawPointer?
        var size: Int32 = 0
        defer { free(data) }
        let phrase = password.map { CChar(bitPattern: $0) } + [0]
        return crypt_ra(phrase, setting, &data, &size).map { String(cString: $0) }
    }
}
