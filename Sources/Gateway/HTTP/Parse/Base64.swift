import COpenSSL

/// Strict Base64 (RFC 4648) on top of OpenSSL. Unlike OpenSSL alone, it rejects whitespace and misplaced padding.
public enum Base64: Sendable {
    /// The standard alphabet with `+` and `/`. Padding is written, but is optional when decoding.
    case standard
    /// The URL-safe alphabet with `-` and `_`, without padding, as JOSE uses it (RFC 7515 section 2).
    case url

    public func encode(_ bytes: [UInt8]) -> String {
        // Reserve one extra byte for the NUL terminator that OpenSSL writes.
        var text = [UInt8](repeating: 0, count: (bytes.count + 2) / 3 * 4 + 1)
        EVP_EncodeBlock(&text, bytes, Int32(bytes.count))
        text.removeLast()
        if self == .url {
            while text.last == UInt8(ascii: "=") { text.removeLast() }
            for index in text.indices {
                switch text[index] {
                case UInt8(ascii: "+"): text[index] = UInt8(ascii: "-")
                case UInt8(ascii: "/"): text[index] = UInt8(ascii: "_")
                case _: break
                }
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes `text`. Returns nil for any input that `encode` would not produce, except that padding may be missing.
    public func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
        let text = Array(text)
        var bytes = [UInt8](repeating: 0, count: text.count + Self.decodeSlack)
        let count = text.withUnsafeBytes { source in bytes.withUnsafeMutableBytes { decode(source, into: $0) } }
        return count.map { Array(bytes[..<$0]) }
    }

    /// The number of bytes by which the target buffer of `decode` must exceed the length of the text.
    static let decodeSlack = 3

    /// Decodes `text` into `target` and returns the decoded length. Returns nil if the text is not valid Base64 or
    /// `target` is too small.
    public func decode(_ text: UnsafeRawBufferPointer, into target: UnsafeMutableRawBufferPointer) -> Int? {
        var count = text.count
        if self == .standard, count % 4 == 0 {
            for _ in 0..<2 where count > 0 && text[count - 1] == UInt8(ascii: "=") { count -= 1 }
        }
        guard count % 4 != 1, target.count >= count + Self.decodeSlack, count <= 1 << 30 else { return nil }
        if count == 0 { return 0 }
        for index in 0..<count {
            guard let character = standardCharacter(text[index]) else { return nil }
            target[index] = character
        }
        // Pad the last group with `A` (six zero bits), so that non-zero trailing bits show up as extra bytes and can be
        // rejected.
        let paddedCount = (count + 3) / 4 * 4
        for index in count..<paddedCount { target[index] = UInt8(ascii: "A") }
        let start = target.baseAddress!.assumingMemoryBound(to: UInt8.self)
        guard EVP_DecodeBlock(start, start, Int32(paddedCount)) >= 0 else { return nil }
        let bytes = count * 3 / 4
        for index in bytes..<paddedCount * 3 / 4 where target[index] != 0 { return nil }
        return bytes
    }

    @inline(__always)
    private func standardCharacter(_ byte: UInt8) -> UInt8? {
        switch (byte, self) {
        case (0x30...0x39, _), (0x41...0x5a, _), (0x61...0x7a, _): byte
        case (UInt8(ascii: "+"), .standard), (UInt8(ascii: "/"), .standard): byte
        case (UInt8(ascii: "-"), .url): UInt8(ascii: "+")
        case (UInt8(ascii: "_"), .url): UInt8(ascii: "/")
        case (_, _): nil
        }
    }
}
