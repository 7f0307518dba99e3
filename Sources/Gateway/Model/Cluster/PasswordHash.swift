import CCrypt
import COpenSSL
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

    package static let importRule =
        "bcrypt with a cost of at most 14, apr1, MD5-crypt, or SHA-crypt with at most 1,000,000 rounds"

    /// Returns nil unless `text` is a hash of a kind that htpasswd files have. The cost is bounded, because any client
    /// can make the gateway pay it.
    package init?(importing text: String) {
        guard text.utf8.count < Limit.textBytes, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else { return nil }
        var fields = text.split(separator: "$", omittingEmptySubsequences: false).dropFirst()
        guard text.hasPrefix("$"), let method = fields.popFirst(), let digest = fields.popLast(),
            digest.utf8.allSatisfy(Self.alphabet.contains)
        else { return nil }
        switch method {
        case "2a", "2b", "2y":
            guard fields.count == 1, let cost = fields.first, cost.count == 2, 4...14 ~= UInt(cost) ?? 0,
                digest.count == 53
            else { return nil }
        case "apr1", "1":
            guard fields.count == 1, fields.first!.count <= 8, digest.count == 22 else { return nil }
        case "5", "6":
            if let rounds = fields.first, rounds.hasPrefix("rounds=") {
                guard 1000...1_000_000 ~= UInt(rounds.dropFirst("rounds=".count)) ?? 0 else { return nil }
                fields.removeFirst()
            }
            guard fields.count == 1, fields.first!.count <= 16, digest.count == (method == "5" ? 43 : 86) else {
                return nil
            }
        case _: return nil
        }
        self.init(text: text)
    }

    private static let alphabet = Array("./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)
    private static let apachePrefix = "$apr1$"

    /// Hashes `password` with Apache's variant of MD5-crypt, which libcrypt lacks. It differs only in its prefix.
    /// Returns nil if OpenSSL refuses MD5, as in FIPS mode.
    private static func apacheHash(_ password: [UInt8], by setting: String) -> String? {
        let salt = Array(setting.utf8.dropFirst(apachePrefix.utf8.count).prefix { $0 != UInt8(ascii: "$") })
        guard let alternate = md5(password + salt + password) else { return nil }
        var input = password + apachePrefix.utf8 + salt + password.indices.map { alternate[$0 % alternate.count] }
        for bit in 0..<(Int.bitWidth - password.count.leadingZeroBitCount) {
            input.append(password.count >> bit & 1 == 1 ? 0 : password[0])
        }
        guard var digest = md5(input) else { return nil }
        for round in 0..<1000 {
            input = round % 2 == 1 ? password : digest
            if round % 3 != 0 { input += salt }
            if round % 7 != 0 { input += password }
            input += round % 2 == 1 ? digest : password
            guard let next = md5(input) else { return nil }
            digest = next
        }
        var encoded: [UInt8] = []
        for group in [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5], [11]] {
            let bits = group.reduce(0) { $0 << 8 | Int(digest[$1]) }
            for index in 0...group.count { encoded.append(alphabet[bits >> (6 * index) & 63]) }
        }
        return apachePrefix + String(decoding: salt, as: UTF8.self) + "$" + String(decoding: encoded, as: UTF8.self)
    }

    private static func md5(_ bytes: [UInt8]) -> [UInt8]? {
        var digest = [UInt8](repeating: 0, count: 16)
        return EVP_Digest(bytes, bytes.count, &digest, nil, EVP_md5(), nil) == 1 ? digest : nil
    }
}
