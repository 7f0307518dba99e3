import Posix

/// Quotes text from a file for safe display, truncating long text and escaping control characters.
public func quoted(_ text: String) -> String {
    let visible = text.unicodeScalars.prefix(60).map { $0 == "\"" ? "\\\"" : printable(String($0)) }
    return "\"\(visible.joined())\(visible.count < text.unicodeScalars.count ? "…" : "")\""
}

extension Unicode.Scalar {
    /// The code point in Unicode notation, such as `U+00A0`.
    public var codePoint: String { "U+" + String(value, radix: 16, digits: 4, uppercase: true) }
}
