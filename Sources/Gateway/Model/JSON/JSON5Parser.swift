import HTTP

/// Parses JSON5 (spec.json5.org, version 1.0.0): JSON with comments, trailing commas, unquoted keys, single quotes,
/// hexadecimal numbers and escaped line ends.
package struct JSON5Parser {
    /// Limits that prevent any input from exhausting memory or the stack.
    package enum Limit {
        package static let bytes = 3 << 20
        package static let depth = 64
    }

    let bytes: [UInt8]
    var offset = 0

    /// Parses a JSON5 document, which must contain exactly one value.
    package static func parse(_ bytes: [UInt8]) throws(JSON5SyntaxError) -> JSON5Value {
        guard bytes.count <= Limit.bytes else {
            throw JSON5SyntaxError(
                offset: 0, message: "the file has \(bytes.count) bytes", hint: "at most \(Limit.bytes) are allowed")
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
}
