import COpenSSL

extension PasswordHash {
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
    static let apachePrefix = "$apr1$"

    /// Hashes `password` with Apache's variant of MD5-crypt, which libcrypt lacks. It differs only in its prefix.
    /// Returns nil if OpenSSL refuses MD5, as in FIPS mode.
    static func apacheHash(_ password: [UInt8], by setting: String) -> String? {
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
