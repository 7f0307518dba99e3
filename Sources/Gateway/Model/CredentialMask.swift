import Glibc
import HTTP

/// Hides the values of parameters, headers and cookies whose names suggest a credential.
package enum CredentialMask {
    private static let words = [
        "assertion", "auth", "code", "cookie", "cred", "hmac", "jwt", "key", "pass", "pwd", "saml", "secret", "sess",
        "sig",
        "ticket", "token", "verify",
    ]

    /// The words as `shift` packs them, so that the access log can search for all of them in one pass.
    private static let packedWords: [(letters: UInt64, mask: UInt64)] = words.map { word in
        (word.utf8.reduce(0, shift), 1 << UInt64(5 * word.utf8.count) - 1)
    }

    /// Appends a byte to a window of the last twelve letters, which have five bits each.
    private static func shift(_ window: UInt64, _ byte: UInt8) -> UInt64 {
        byte.lowercased &- UInt8(ascii: "a") < 26 ? window << 5 | UInt64(byte & 0x1f) : 0
    }

    private static func endsWithWord(_ window: UInt64) -> Bool {
        packedWords.contains { window & $0.mask == $0.letters }
    }

    package static func suggestsCredential(_ name: String) -> Bool {
        var window: UInt64 = 0
        return name.utf8.contains { byte in
            window = shift(window, byte)
            return endsWithWord(window)
        }
    }

    /// Returns a number that tells hidden values apart. It is too short to reveal a random one.
    package static func fingerprint(of value: UnsafeRawBufferPointer) -> UInt64 { StableHash.hash(value) >> 34 }

    /// Judges the name of a header on the path of a request, and so does not allocate.
    package static func suggestsCredential(_ name: UnsafeRawBufferPointer) -> Bool {
        var window: UInt64 = 0
        for byte in name {
            window = shift(window, byte)
            // No word has fewer than three letters.
            if window >> 10 != 0, endsWithWord(window) { return true }
        }
        return false
    }

    static func masked(_ value: String) -> String {
        "***\(Array(value.utf8).withUnsafeBytes { fingerprint(of: $0) })"
    }

    /// Masks the queries of all URLs in a message.
    static func urls(in message: String) -> String {
        split(message, at: " ").map { word in
            guard word.hasPrefix("http"), let mark = word.firstIndex(of: "?") else { return word }
            return word[...mark] + (word.hasSuffix(":") ? "***:" : "***")
        }.joined(separator: " ")
    }

    package static func query(_ query: String) -> String {
        split(query, at: "&").map(parameter).joined(separator: "&")
    }

    /// Masks the parameters of segments, such as the `;jsessionid=` of servlet containers.
    package static func path(_ path: String) -> String {
        guard path.utf8.contains(UInt8(ascii: ";")) else { return path }
        let segments = split(path, at: "/").map { segment -> String in
            let pieces = split(segment, at: ";")
            return ([pieces[0]] + pieces.dropFirst().map(parameter)).joined(separator: ";")
        }
        return segments.joined(separator: "/")
    }

    /// Overwrites the values that `path` and `query` would mask, in a URL or a request line. This does not allocate.
    package static func overwrite(inURL url: UnsafeMutableRawBufferPointer) {
        guard let base = url.baseAddress, memchr(base, Int32(equals), url.count) != nil else { return }
        var (start, isQuery): (Int?, Bool) = (nil, false)
        for index in 0...url.count {
            let byte: UInt8 = index < url.count ? url[index] : .space
            let startsParameter: Bool = isQuery ? byte == ampersand : byte == .semicolon || byte == .questionMark
            guard startsParameter || byte == .space || !isQuery && byte == .slash else { continue }
            if let start, let value = secretStart(in: UnsafeRawBufferPointer(rebasing: url[start..<index])) {
                for position in start + value..<index { url[position] = UInt8(ascii: "*") }
            }
            isQuery = isQuery || byte == .questionMark
            start = startsParameter || isQuery ? index + 1 : nil
        }
    }

    private static var equals: UInt8 { UInt8(ascii: "=") }
    private static var ampersand: UInt8 { UInt8(ascii: "&") }

    private static func parameter(_ text: String) -> String {
        Array(text.utf8).withUnsafeBytes { bytes in
            secretStart(in: bytes).map { String(decoding: bytes[..<$0], as: UTF8.self) + "***" } ?? text
        }
    }

    /// Returns where a parameter's value starts, or nil if it need not be masked. A value can hold further parameters, as
    /// a URL to return to does, so all that precedes the last equals sign counts, with escapes decoded.
    private static func secretStart(in parameter: UnsafeRawBufferPointer) -> Int? {
        guard let nameEnd = parameter.firstIndex(of: equals) else { return nil }
        let last: Int = (nameEnd..<parameter.count).last { decodedByte(at: $0, of: parameter).0 == equals } ?? nameEnd
        var (index, window): (Int, UInt64) = (0, 0)
        while index < last {
            let (byte, length): (UInt8, Int) = decodedByte(at: index, of: parameter)
            (index, window) = (index + length, shift(window, byte))
            if endsWithWord(window) { return nameEnd + 1 }
        }
        return nil
    }

    private static func decodedByte(at index: Int, of text: UnsafeRawBufferPointer) -> (UInt8, length: Int) {
        guard text[index] == .percent, index + 2 < text.count, let high = text[index + 1].hexadecimalValue,
            let low = text[index + 2].hexadecimalValue
        else { return (text[index], 1) }
        return (high << 4 | low, 3)
    }

    private static func split(_ text: String, at separator: Unicode.Scalar) -> [String] {
        text.utf8.split(separator: UInt8(ascii: separator), omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}
