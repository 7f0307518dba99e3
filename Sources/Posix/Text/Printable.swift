/// `text` with escapes for all that is not printable: what comes from outside must not forge lines or drive a terminal.
package func printable(_ text: String) -> String {
    if text.unicodeScalars.allSatisfy(\.isPrintable) { return text }
    return text.unicodeScalars.map { $0.isPrintable ? String($0) : "\\u{\(String($0.value, radix: 16))}" }.joined()
}

extension Unicode.Scalar {
    /// False for what moves the cursor, reorders text or shows nothing.
    package var isPrintable: Bool {
        if isASCII { return 0x20...0x7e ~= value }
        return switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
        case _: true
        }
    }
}
