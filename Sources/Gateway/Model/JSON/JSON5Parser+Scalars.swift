import HTTP

extension JSON5Parser {
    mutating func parseString() throws(JSON5SyntaxError) -> String {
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
    mutating func parseUnicodeEscape(from start: Int) throws(JSON5SyntaxError) -> Unicode.Scalar {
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

    mutating func parseNumber() throws(JSON5SyntaxError) -> JSON5Number {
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
}

extension Unicode.Scalar {
    fileprivate var utf8Bytes: String.UTF8View { String(self).utf8 }
}
