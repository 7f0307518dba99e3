import HTTP
import Posix

extension JSON5Parser {
    /// The next byte, or nil at the end of the input.
    var peek: UInt8? { offset < bytes.count ? bytes[offset] : nil }

    /// The next Unicode scalar, or nil at the end of the input. The input has already been validated as UTF-8.
    var peekScalar: Unicode.Scalar? {
        guard let first = peek else { return nil }
        if first < 0x80 { return Unicode.Scalar(first) }
        return String(decoding: bytes[offset..<min(offset + 4, bytes.count)], as: UTF8.self).unicodeScalars.first
    }

    var nextIsDigit: Bool { peek.map { UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 } ?? false }

    mutating func consumeIf(_ character: Unicode.Scalar) -> Bool {
        guard peek == UInt8(ascii: character) else { return false }
        offset += 1
        return true
    }

    func syntaxError(_ message: String, _ hint: String) -> JSON5SyntaxError {
        JSON5SyntaxError(offset: offset, message: message, hint: peekScalar.flatMap(Self.hint(forUnexpected:)) ?? hint)
    }

    /// A description of the next character, for error messages.
    var nextDescription: String {
        guard let scalar = peekScalar else { return "the end of the file" }
        return scalar.isPrintable && scalar != " " ? "`\(scalar)`" : "the character \(scalar.codePoint)"
    }

    /// Skips whitespace and comments inside an object or array. Throws if the input ends, because the container is
    /// still open.
    mutating func skipWhitespace(inside container: String, openedAt opening: Int) throws(JSON5SyntaxError) {
        try skipWhitespace()
        guard offset == bytes.count else { return }
        let bracket = Unicode.Scalar(bytes[opening])
        throw JSON5SyntaxError(
            offset: opening, message: "the \(container) that begins here is never closed",
            hint: bracket == "{" ? "expected a `}` at its end" : "expected a `]` at its end")
    }

    /// Skips whitespace and comments.
    mutating func skipWhitespace() throws(JSON5SyntaxError) {
        while let scalar = peekScalar {
            if isWhitespace(scalar) {
                offset += UTF8.width(scalar)
            } else if starts(with: "//") {
                skipLine()
            } else if starts(with: "/*") {
                try skipBlockComment()
            } else {
                return
            }
        }
    }

    private mutating func skipLine() {
        while let scalar = peekScalar, !isLineEnd(scalar) { offset += UTF8.width(scalar) }
    }

    private mutating func skipBlockComment() throws(JSON5SyntaxError) {
        let start = offset
        offset += 2
        while !starts(with: "*/") {
            guard offset < bytes.count else {
                throw JSON5SyntaxError(
                    offset: start, message: "the comment that begins here is never closed",
                    hint: "expected a */ at its end")
            }
            offset += 1
        }
        offset += 2
    }

    private func starts(with marker: StaticString) -> Bool {
        offset + 2 <= bytes.count && bytes[offset] == marker.utf8Start[0] && bytes[offset + 1] == marker.utf8Start[1]
    }

    private func isWhitespace(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar {
        case " ", "\t", "\u{b}", "\u{c}", "\u{feff}": true
        case _: isLineEnd(scalar) || (scalar.value >= 0x80 && scalar.properties.generalCategory == .spaceSeparator)
        }
    }

    func isLineEnd(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "\n" || scalar == "\r" || scalar == "\u{2028}" || scalar == "\u{2029}"
    }

    /// Parses an ECMAScript 5.1 IdentifierName (section 7.6). Returns nil if none starts at the current offset.
    mutating func parseIdentifier() throws(JSON5SyntaxError) -> String? {
        var name = String.UnicodeScalarView()
        while let next = peekScalar {
            let start = offset
            let scalar: Unicode.Scalar
            if next == "\\" {
                offset += 1
                guard consumeIf("u") else {
                    throw syntaxError(
                        "\(nextDescription) after a backslash in a key", "expected \\u and four hexadecimal digits")
                }
                scalar = try parseUnicodeEscape(from: start)
            } else {
                scalar = next
            }
            guard name.isEmpty ? isIdentifierStart(scalar) : isIdentifierPart(scalar) else {
                if next == "\\" {
                    throw JSON5SyntaxError(
                        offset: start, message: "this character is not allowed in an unquoted key",
                        hint: "put the key in quotes")
                }
                break
            }
            if next != "\\" { offset += UTF8.width(next) }
            name.append(scalar)
        }
        return name.isEmpty ? nil : String(name)
    }

    func isIdentifierPart(_ scalar: Unicode.Scalar) -> Bool {
        if isIdentifierStart(scalar) || ("0"..."9").contains(scalar) { return true }
        if scalar == "\u{200c}" || scalar == "\u{200d}" { return true }
        switch scalar.properties.generalCategory {
        case .nonspacingMark, .spacingMark, .decimalNumber, .connectorPunctuation: return true
        case _: return false
        }
    }

    private func isIdentifierStart(_ scalar: Unicode.Scalar) -> Bool {
        if scalar == "$" || scalar == "_" { return true }
        switch scalar.properties.generalCategory {
        case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter, .letterNumber:
            return true
        case _: return false
        }
    }
}
