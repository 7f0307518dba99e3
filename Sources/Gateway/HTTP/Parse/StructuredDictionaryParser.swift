/// Reads the members of a Structured Field dictionary (RFC 8941 section 4.2.2). Parameters are checked and skipped.
struct StructuredDictionaryParser {
    struct SyntaxError: Error {}

    enum Value: Equatable {
        case boolean(Bool)
        case integer(Int64)
        /// A decimal, string, token, byte sequence or inner list.
        case other
    }

    private let source: UnsafeRawBufferPointer
    private let end: Int
    private var position: Int

    init(_ value: HeadByteRange, of source: UnsafeRawBufferPointer) {
        self.source = source
        (position, end) = (value.start, value.end)
    }

    /// Returns the next member, or nil after the last.
    mutating func next() throws(SyntaxError) -> (key: HeadByteRange, value: Value)? {
        guard position < end else { return nil }
        let key = try readKey()
        var value = Value.boolean(true)
        if skip("=") { value = skip("(") ? try readInnerList() : try readItem() }
        try skipParameters()
        skip(while: \.isWhitespace)
        if position < end {
            guard skip(",") else { throw SyntaxError() }
            skip(while: \.isWhitespace)
            guard position < end else { throw SyntaxError() }
        }
        return (key, value)
    }

    private mutating func readKey() throws(SyntaxError) -> HeadByteRange {
        let start = position
        guard skip(while: { 0x61...0x7a ~= $0 || $0 == UInt8(ascii: "*") }) > 0 else { throw SyntaxError() }
        skip { 0x61...0x7a ~= $0 || Self.isDigit($0) || "_-.*".utf8.contains($0) }
        return HeadByteRange(from: start, to: position)
    }

    private mutating func readInnerList() throws(SyntaxError) -> Value {
        skip { $0 == .space }
        while !skip(")") {
            _ = try readItem()
            try skipParameters()
            guard skip(while: { $0 == .space }) > 0 || current == ")" else { throw SyntaxError() }
        }
        return .other
    }

    private mutating func skipParameters() throws(SyntaxError) {
        while skip(";") {
            skip { $0 == .space }
            _ = try readKey()
            if skip("=") { _ = try readItem() }
        }
    }

    private mutating func readItem() throws(SyntaxError) -> Value {
        guard let current else { throw SyntaxError() }
        switch current {
        case "-", "0"..."9": return try readNumber()
        case "?":
            position += 1
            if skip("1") { return .boolean(true) }
            guard skip("0") else { throw SyntaxError() }
            return .boolean(false)
        case "\"":
            position += 1
            while true {
                skip { 0x20...0x7e ~= $0 && $0 != .doubleQuote && $0 != .backslash }
                if skip("\"") { break }
                guard skip("\\") && (skip("\"") || skip("\\")) else { throw SyntaxError() }
            }
        case ":":
            position += 1
            skip { $0.isASCIILetterOrDigit || "+/=".utf8.contains($0) }
            guard skip(":") else { throw SyntaxError() }
        case "a"..."z", "A"..."Z", "*": skip { ASCIICharacterSet.token.contains($0) || $0 == .colon || $0 == .slash }
        case _: throw SyntaxError()
        }
        return .other
    }

    private mutating func readNumber() throws(SyntaxError) -> Value {
        let isNegative = skip("-")
        let count = skip(while: Self.isDigit)
        if skip(".") {
            guard 1...12 ~= count && 1...3 ~= skip(while: Self.isDigit) else { throw SyntaxError() }
            return .other
        }
        guard 1...15 ~= count else { throw SyntaxError() }
        let number = source[position - count..<position].reduce(Int64(0)) { $0 * 10 + Int64($1 - 0x30) }
        return .integer(isNegative ? -number : number)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { 0x30...0x39 ~= byte }

    private var current: Unicode.Scalar? { position < end ? Unicode.Scalar(source[position]) : nil }

    private mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard current == character else { return false }
        position += 1
        return true
    }

    @discardableResult
    private mutating func skip(while matches: (UInt8) -> Bool) -> Int {
        let start = position
        while position < end, matches(source[position]) { position += 1 }
        return position - start
    }
}
