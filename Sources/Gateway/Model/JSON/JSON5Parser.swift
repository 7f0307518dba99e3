import HTTP
import Posix

/// Parses JSON5 (spec.json5.org, version 1.0.0): JSON with comments, trailing commas, unquoted keys, single quotes,
/// hexadecimal numbers and escaped line ends.
package struct JSON5Parser {
    /// Limits that prevent any input from exhausting memory or the stack.
    package enum Limit {
        package static let bytes = 3 << 20
        package static let depth = 64
    }

    private let bytes: [UInt8]
    private var offset = 0

    /// Parses a JSON5 document, which must contain exactly one value.
    package static func parse(_ bytes: [UInt8], maxBytes: Int = Limit.bytes) throws(JSON5SyntaxError) -> JSON5Value {
        guard bytes.count <= maxBytes else {
            throw JSON5SyntaxError(
                offset: 0, message: "the file has \(bytes.count) bytes", hint: "at most \(maxBytes) are allowed")
        }
        if let encoding = WideTextEncoding(of: bytes) {
            throw JSON5SyntaxError(
                offset: 0, message: "the file is in \(encoding.name)", hint: "save the file in UTF-8")
        }
        do throws(UTF8.ValidationError) {
            _ = try UTF8Span(validating: bytes.span)
        } catch {
            throw JSON5SyntaxError(
                offset: error.byteOffsets.lowerBound, message: "the bytes here are not UTF-8",
                hint: "save the file in UTF-8")
        }
        var parser = JSON5Parser(bytes: bytes)
        try parser.skipWhitespace()
        let value = try parser.parseValue(depth: 0)
        try parser.skipWhitespace()
        guard parser.offset == bytes.count else {
            throw parser.syntaxError(
                "\(parser.nextDescription) after the end of the value", "expected nothing but comments here")
        }
        return value
    }

    private init(bytes: [UInt8]) { self.bytes = bytes }

    private mutating func parseValue(depth: Int) throws(JSON5SyntaxError) -> JSON5Value {
        guard depth < Limit.depth else {
            throw syntaxError("nested deeper than \(Limit.depth) levels", "use a flatter structure")
        }
        let start = offset
        let content: JSON5Value.Content
        switch peek {
        case UInt8(ascii: "{"): content = .object(try parseMembers(depth: depth + 1))
        case UInt8(ascii: "["): content = .array(try parseElements(depth: depth + 1))
        case UInt8(ascii: "\""), UInt8(ascii: "'"): content = .string(try parseString())
        case UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."): content = .number(try parseNumber())
        case _ where nextIsDigit: content = .number(try parseNumber())
        case _: content = try parseKeyword()
        }
        return JSON5Value(content: content, offset: start, end: offset)
    }

    private mutating func parseMembers(depth: Int) throws(JSON5SyntaxError) -> [JSON5Member] {
        let opening = offset
        offset += 1
        var members: [JSON5Member] = []
        while true {
            try skipWhitespace(inside: "object", openedAt: opening)
            if consumeIf("}") { return members }
            let keyOffset = offset
            let key = try parseKey()
            try skipWhitespace(inside: "object", openedAt: opening)
            guard consumeIf(":") else {
                let isPartOfKey = peek == UInt8(ascii: "-") || peek == UInt8(ascii: ".")
                throw syntaxError(
                    "\(nextDescription) after the key \(quoted(key))",
                    isPartOfKey ? Self.compoundKeyHint : "expected a colon and a value")
            }
            try skipWhitespace(inside: "object", openedAt: opening)
            members.append(JSON5Member(key: key, keyOffset: keyOffset, value: try parseValue(depth: depth)))
            try skipWhitespace(inside: "object", openedAt: opening)
            if consumeIf("}") { return members }
            guard consumeIf(",") else {
                throw syntaxError("\(nextDescription) after the value of \(quoted(key))", "expected a comma or `}`")
            }
        }
    }

    private mutating func parseElements(depth: Int) throws(JSON5SyntaxError) -> [JSON5Value] {
        let opening = offset
        offset += 1
        var elements: [JSON5Value] = []
        while true {
            try skipWhitespace(inside: "array", openedAt: opening)
            if consumeIf("]") { return elements }
            elements.append(try parseValue(depth: depth))
            try skipWhitespace(inside: "array", openedAt: opening)
            if consumeIf("]") { return elements }
            guard consumeIf(",") else {
                throw syntaxError("\(nextDescription) after an element", "expected a comma or `]`")
            }
        }
    }

    private mutating func parseKey() throws(JSON5SyntaxError) -> String {
        if peek == UInt8(ascii: "\"") || peek == UInt8(ascii: "'") { return try parseString() }
        guard let identifier = try parseIdentifier() else {
            throw syntaxError("\(nextDescription) instead of a key", "expected a key or `}`")
        }
        return identifier
    }

    private mutating func parseKeyword() throws(JSON5SyntaxError) -> JSON5Value.Content {
        let start = offset
        guard let identifier = try parseIdentifier() else {
            throw syntaxError(
                "\(nextDescription) instead of a value", "expected a string, number, true, false, null, `{` or `[`")
        }
        switch identifier {
        case "true": return .boolean(true)
        case "false": return .boolean(false)
        case "null": return .null
        case "Infinity": return .number(JSON5Number(literal: identifier, value: .infinity, integer: nil))
        case "NaN": return .number(JSON5Number(literal: identifier, value: .nan, integer: nil))
        case _:
            throw JSON5SyntaxError(
                offset: start, message: "the word \(quoted(identifier)) without quotes",
                hint: Self.booleanHint(for: identifier) ?? "put a string in quotes")
        }
    }

    private mutating func parseString() throws(JSON5SyntaxError) -> String {
        let opening = offset
        let quote = bytes[opening]
        offset += 1
        var text: [UInt8] = []
        while let byte = peek, byte != UInt8(ascii: "\n"), byte != UInt8(ascii: "\r") {
            offset += 1
            if byte == quote { return String(decoding: text, as: UTF8.self) }
            if byte == UInt8(ascii: "\\") {
                try parseEscape(into: &text)
            } else {
                text.append(byte)
            }
        }
        throw JSON5SyntaxError(
            offset: opening, message: "the string that begins here is not closed on its line",
            hint: String(decoding: text, as: UTF8.self).unicodeScalars.contains(where: Self.isTypographicQuote)
                ? Self.straightQuotesHint : "expected a \(Unicode.Scalar(quote)) at its end")
    }

    /// Parses an escape sequence whose backslash has already been consumed.
    private mutating func parseEscape(into text: inout [UInt8]) throws(JSON5SyntaxError) {
        let start = offset - 1
        guard let scalar = peekScalar else { return }
        offset += UTF8.width(scalar)
        switch scalar {
        case "b": text.append(0x08)
        case "f": text.append(0x0c)
        case "n": text.append(0x0a)
        case "r": text.append(0x0d)
        case "t": text.append(0x09)
        case "v": text.append(0x0b)
        case "0" where !nextIsDigit: text.append(0)
        case "0"..."9":
            throw JSON5SyntaxError(
                offset: start, message: "JSON5 has no octal escapes", hint: "use \\x and two hexadecimal digits")
        case "x": text.append(contentsOf: Unicode.Scalar(UInt8(try parseHexDigits(2, from: start))).utf8Bytes)
        case "u": text.append(contentsOf: try parseUnicodeEscape(from: start).utf8Bytes)
        case "\r": _ = consumeIf("\n")
        case _ where isLineEnd(scalar): break
        case _: text.append(contentsOf: scalar.utf8Bytes)
        }
    }

    /// Parses the four hexadecimal digits after `\u`. After a high surrogate, it also parses the escape of the low
    /// surrogate.
    private mutating func parseUnicodeEscape(from start: Int) throws(JSON5SyntaxError) -> Unicode.Scalar {
        let first = try parseHexDigits(4, from: start)
        if let scalar = Unicode.Scalar(first) { return scalar }
        if first < 0xdc00, consumeIf("\\"), consumeIf("u") {
            let second = try parseHexDigits(4, from: start)
            if 0xdc00...0xdfff ~= second {
                return Unicode.Scalar(0x10000 + (first - 0xd800) << 10 + (second - 0xdc00))!
            }
        }
        throw JSON5SyntaxError(
            offset: start, message: "unpaired surrogate", hint: "write both halves, as in \\uD83D\\uDE00")
    }

    private mutating func parseHexDigits(_ count: Int, from start: Int) throws(JSON5SyntaxError) -> UInt32 {
        var value: UInt32 = 0
        for _ in 0..<count {
            guard let digit = peek?.hexadecimalValue else {
                throw JSON5SyntaxError(
                    offset: start, message: "incomplete escape sequence", hint: "expected \(count) hexadecimal digits")
            }
            value = value << 4 | UInt32(digit)
            offset += 1
        }
        return value
    }

    private mutating func parseNumber() throws(JSON5SyntaxError) -> JSON5Number {
        let start = offset
        let isNegative = peek == UInt8(ascii: "-")
        if isNegative || peek == UInt8(ascii: "+") { offset += 1 }
        let sign = isNegative ? "-" : ""
        if let first = peek, Unicode.Scalar(first).properties.isAlphabetic {
            return try parseInfinityOrNaN(from: start, isNegative: isNegative)
        }
        let number: (value: Double?, integer: Int?)
        if peek == UInt8(ascii: "0"), offset + 1 < bytes.count, bytes[offset + 1] | 0x20 == UInt8(ascii: "x") {
            offset += 2
            let digits = consumeDigits(radix: 16)
            number = (digits.isEmpty ? nil : hexadecimalValue(digits), Int(sign + digits, radix: 16))
        } else {
            let text = try parseDecimal(from: start)
            let value = Double(text)
            number = (value, Int(sign + text) ?? value.flatMap { exactInteger(isNegative ? -$0 : $0) })
        }
        if let next = peekScalar, isIdentifierPart(next) || next == "." {
            throw JSON5SyntaxError(
                offset: start, message: "\(nextDescription) inside a number",
                hint: "use a number alone, or a string in quotes such as \"500ms\"")
        }
        let literal = String(decoding: bytes[start..<offset], as: UTF8.self)
        guard let value = number.value else {
            throw JSON5SyntaxError(
                offset: start, message: "\(quoted(literal)) is not a number", hint: "expected digits")
        }
        return JSON5Number(literal: literal, value: isNegative ? -value : value, integer: number.integer)
    }

    private mutating func parseInfinityOrNaN(from start: Int, isNegative: Bool) throws(JSON5SyntaxError) -> JSON5Number
    {
        let keyword = try parseIdentifier() ?? ""
        guard keyword == "Infinity" || keyword == "NaN" else {
            throw JSON5SyntaxError(offset: start, message: "a sign without a number", hint: "expected digits after it")
        }
        let magnitude = keyword == "NaN" ? Double.nan : .infinity
        let literal = String(decoding: bytes[start..<offset], as: UTF8.self)
        return JSON5Number(literal: literal, value: isNegative ? -magnitude : magnitude, integer: nil)
    }

    /// Consumes an unsigned decimal number and returns its text, normalized so that a decimal point has a digit on each
    /// side.
    private mutating func parseDecimal(from start: Int) throws(JSON5SyntaxError) -> String {
        let integerPart = consumeDigits(radix: 10)
        if integerPart.utf8.count > 1 && integerPart.utf8.first == UInt8(ascii: "0") {
            throw JSON5SyntaxError(
                offset: start, message: "a number with a leading zero",
                hint: "remove the zero, or use 0x for hexadecimal")
        }
        let fraction = consumeIf(".") ? consumeDigits(radix: 10) : ""
        guard !integerPart.isEmpty || !fraction.isEmpty else { return "" }
        var text = fraction.isEmpty ? integerPart : "\(integerPart.isEmpty ? "0" : integerPart).\(fraction)"
        if consumeIf("e") || consumeIf("E") {
            let isNegative = consumeIf("-")
            if !isNegative { _ = consumeIf("+") }
            let exponent = consumeDigits(radix: 10)
            guard !exponent.isEmpty else {
                throw JSON5SyntaxError(offset: start, message: "an exponent without digits", hint: "write it as in 1e3")
            }
            text += isNegative ? "e-\(exponent)" : "e\(exponent)"
        }
        return text
    }

    private mutating func consumeDigits(radix: UInt8) -> String {
        let start = offset
        while let digit = peek?.hexadecimalValue, digit < radix { offset += 1 }
        return String(decoding: bytes[start..<offset], as: UTF8.self)
    }

    private func hexadecimalValue(_ digits: String) -> Double {
        digits.utf8.reduce(0) { $0 * 16 + Double($1.hexadecimalValue ?? 0) }
    }

    /// Converts the value to an integer if that is exact. A `Double` represents every integer only up to 2^53.
    private func exactInteger(_ value: Double) -> Int? {
        abs(value) <= 9_007_199_254_740_992 ? Int(exactly: value) : nil
    }

    /// The next byte, or nil at the end of the input.
    private var peek: UInt8? { offset < bytes.count ? bytes[offset] : nil }

    /// The next Unicode scalar, or nil at the end of the input. The input has already been validated as UTF-8.
    private var peekScalar: Unicode.Scalar? {
        guard let first = peek else { return nil }
        if first < 0x80 { return Unicode.Scalar(first) }
        return String(decoding: bytes[offset..<min(offset + 4, bytes.count)], as: UTF8.self).unicodeScalars.first
    }

    private var nextIsDigit: Bool { peek.map { UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 } ?? false }

    private mutating func consumeIf(_ character: Unicode.Scalar) -> Bool {
        guard peek == UInt8(ascii: character) else { return false }
        offset += 1
        return true
    }

    private func syntaxError(_ message: String, _ hint: String) -> JSON5SyntaxError {
        JSON5SyntaxError(offset: offset, message: message, hint: peekScalar.flatMap(Self.hint(forUnexpected:)) ?? hint)
    }

    /// A description of the next character, for error messages.
    private var nextDescription: String {
        guard let scalar = peekScalar else { return "the end of the file" }
        return scalar.isPrintable && scalar != " " ? "`\(scalar)`" : "the character \(scalar.codePoint)"
    }

    /// Skips whitespace and comments inside an object or array. Throws if the input ends, because the container is
    /// still open.
    private mutating func skipWhitespace(inside container: String, openedAt opening: Int) throws(JSON5SyntaxError) {
        try skipWhitespace()
        guard offset == bytes.count else { return }
        let bracket = Unicode.Scalar(bytes[opening])
        throw JSON5SyntaxError(
            offset: opening, message: "the \(container) that begins here is never closed",
            hint: bracket == "{" ? "expected a `}` at its end" : "expected a `]` at its end")
    }

    /// Skips whitespace and comments.
    private mutating func skipWhitespace() throws(JSON5SyntaxError) {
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

    private func isLineEnd(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "\n" || scalar == "\r" || scalar == "\u{2028}" || scalar == "\u{2029}"
    }

    /// Parses an ECMAScript 5.1 IdentifierName (section 7.6). Returns nil if none starts at the current offset.
    private mutating func parseIdentifier() throws(JSON5SyntaxError) -> String? {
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

    private func isIdentifierPart(_ scalar: Unicode.Scalar) -> Bool {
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

    // MARK: Hints for syntax errors that come from other formats or from word processors

    private static let straightQuotesHint = "replace typographic quotes with straight ones: \""
    private static let compoundKeyHint =
        "put a key such as \"X-Env\" in quotes; nest other keys, as in timeouts: { idle: … }"

    /// Returns the hint for another format's word for a boolean, or nil if it is none.
    package static func booleanHint(for word: String) -> String? {
        switch word.lowercased() {
        case "true", "on", "yes", "enabled": "use true"
        case "false", "off", "no", "disabled": "use false"
        default: nil
        }
    }

    private static func hint(forUnexpected scalar: Unicode.Scalar) -> String? {
        switch scalar {
        case "#": "a comment starts with //"
        case ";": "separate values with commas, and start a comment with //"
        case _ where isTypographicQuote(scalar): straightQuotesHint
        case _
        where [.format, .control].contains(scalar.properties.generalCategory) && !scalar.properties.isWhitespace:
            "delete this invisible character"
        default: nil
        }
    }

    private static func isTypographicQuote(_ scalar: Unicode.Scalar) -> Bool {
        !scalar.isASCII && scalar.properties.isQuotationMark
    }
}

extension Unicode.Scalar {
    fileprivate var utf8Bytes: String.UTF8View { String(self).utf8 }
}
