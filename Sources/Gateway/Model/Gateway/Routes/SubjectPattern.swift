import TLS

/// A pattern for client certificates, such as `OU=ops,O=Example` or `DNS:a.example.org,issuer:CN=Ops CA`. Attributes
/// may be in any order, and the certificate may have others. `*` requires nothing.
package struct SubjectPattern: Hashable, Sendable, CustomStringConvertible {
    /// Each is written as OpenSSL writes it in a subject (RFC 4514).
    package private(set) var attributes: [String] = []
    package private(set) var issuerAttributes: [String] = []
    /// Each has the prefix of its type, and at most one `*`.
    package private(set) var alternativeNames: [String] = []

    private static let issuerPrefix: String = "issuer:"

    /// Returns nil unless the text is `*` or a list of alternative names and `TYPE=value`. All attributes after `issuer:`
    /// are the issuer's. Spaces around commas and equals signs are ignored, because `openssl x509 -subject` prints them.
    package init?(_ text: String) {
        if text.isEmpty { return nil }
        var rest: ArraySlice<UInt8> = text == "*" ? [] : Array(text.utf8)[...]
        while !rest.isEmpty {
            if let type = AlternativeNameType.allCases.first(where: { Self.removePrefix($0.rawValue, from: &rest) }) {
                guard let name = Self.readName(type, from: &rest) else { return nil }
                alternativeNames.append(name)
            } else {
                let isOfIssuer: Bool = !issuerAttributes.isEmpty || Self.removePrefix(Self.issuerPrefix, from: &rest)
                guard let attribute = Self.readAttribute(from: &rest) else { return nil }
                if isOfIssuer { issuerAttributes.append(attribute) } else { attributes.append(attribute) }
            }
        }
        attributes = attributes.sorted()
        issuerAttributes = issuerAttributes.sorted()
        alternativeNames = alternativeNames.sorted()
    }

    package var description: String {
        var parts: [String] = attributes + alternativeNames
        if !issuerAttributes.isEmpty { parts.append(Self.issuerPrefix + issuerAttributes.joined(separator: ",")) }
        return parts.isEmpty ? "*" : parts.joined(separator: ",")
    }

    private static func removePrefix(_ prefix: String, from rest: inout ArraySlice<UInt8>) -> Bool {
        let text: ArraySlice<UInt8> = rest.drop { $0 == 0x20 }
        let start = String(decoding: text.prefix(prefix.utf8.count), as: UTF8.self)
        guard start.lowercased() == prefix.lowercased() else { return false }
        rest = text.dropFirst(prefix.utf8.count)
        return true
    }

    private static func readName(_ type: AlternativeNameType, from rest: inout ArraySlice<UInt8>) -> String? {
        let bytes: ArraySlice<UInt8> = rest.prefix { $0 != UInt8(ascii: ",") }
        rest = rest.dropFirst(bytes.count + 1)
        let name = String(decoding: trimmed(bytes), as: UTF8.self)
        // A wildcard in any other place would match names in other people's domains.
        let hasWildcard: Bool =
            switch type {
            case .uri: name.hasSuffix("/*")
            case .email: name.hasPrefix("*@")
            case .dns: name.hasPrefix("*.")
            }
        let asterisks: Int = bytes.count { $0 == UInt8(ascii: "*") }
        return asterisks == (hasWildcard ? 1 : 0) ? type.entry(for: name) : nil
    }

    private static func readAttribute(from rest: inout ArraySlice<UInt8>) -> String? {
        guard let attribute = nextAttribute(in: &rest) else { return nil }
        let parts = attribute.split(separator: UInt8(ascii: "="), maxSplits: 1).map(trimmed)
        guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty,
            parts[0].allSatisfy({ 0x30...0x39 ~= $0 || 0x61...0x7a ~= $0 | 0x20 || $0 == UInt8(ascii: ".") })
        else { return nil }
        let value: [String] = parts[1].map {
            $0 < 0x80 ? String(UnicodeScalar($0)) : "\\" + String($0, radix: 16, uppercase: true)
        }
        return String(decoding: parts[0], as: UTF8.self) + "=" + value.joined()
    }

    /// Removes and returns the first attribute of a subject. A value cannot pose as several, because its commas and plus
    /// signs are escaped.
    package static func nextAttribute<Bytes: RandomAccessCollection<UInt8>>(in rest: inout Bytes) -> Bytes?
    where Bytes.SubSequence == Bytes, Bytes.Index == Int {
        if rest.isEmpty { return nil }
        var end = rest.startIndex
        while end < rest.endIndex, rest[end] != UInt8(ascii: ","), rest[end] != UInt8(ascii: "+") {
            end = min(end + (rest[end] == UInt8(ascii: "\\") ? 2 : 1), rest.endIndex)
        }
        defer { rest = rest[end...].dropFirst() }
        return rest[..<end]
    }

    private static func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var bytes = bytes.drop { $0 == 0x20 }
        while bytes.last == 0x20, bytes.dropLast().last != UInt8(ascii: "\\") { bytes.removeLast() }
        return bytes
    }
}
