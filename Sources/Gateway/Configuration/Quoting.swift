import Posix

/// Text from a file, made safe to show: in quotes, cut off when long, control characters as escapes.
func quoted(_ text: String) -> String {
    let shown = text.unicodeScalars.prefix(60).map { $0 == "\"" ? "\\\"" : printable(String($0)) }
    return "\"\(shown.joined())\(shown.count < text.unicodeScalars.count ? "…" : "")\""
}

extension Unicode.Scalar {
    /// As in `U+00A0`.
    var codePoint: String { "U+" + String(value, radix: 16, digits: 4, uppercase: true) }
}
