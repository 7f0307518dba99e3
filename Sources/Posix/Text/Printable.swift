/// Returns `text` with all unprintable characters escaped, so that untrusted input cannot forge log lines or control a
/// terminal.
public func printable(_ text: String) -> String {
    if text.unicodeScalars.allSatisfy(\.isPrintable) { return text }
    return text.unicodeScalars.map { $0.isPrintable ? String($0) : "\\u{\(String($0.value, radix: 16))}" }.joined()
}

extension Unicode.Scalar {
    /// False for scalars that move the cursor, reorder text or are invisible.
    public var isPrintable: Bool {
        if isASCII { return 0x20...0x7e ~= value }
        return switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
        case _: true
        }
    }
}
