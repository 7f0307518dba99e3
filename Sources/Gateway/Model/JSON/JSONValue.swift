import HTTP

/// A JSON value (RFC 8259). Unlike the configuration's JSON5, it has no extensions, and names are compared as bytes.
package indirect enum JSONValue: Equatable, Sendable {
    case null
    case boolean(Bool)
    case number(literal: String)
    case string(String)
    case array([JSONValue])
    case object([[UInt8]: JSONValue])

    /// Returns nil for invalid JSON, and for an object that repeats a name, because parsers disagree on its value.
    package init?(_ bytes: [UInt8]) {
        var parser = StrictJSONParser(rest: bytes[...])
        guard let value = parser.value(depth: 0), parser.isAtEnd() else { return nil }
        self = value
    }

    /// Converts a JSON5 value. Of the members that share a name, the first one is kept.
    package init(json5 value: JSON5Value) {
        switch value.content {
        case .null: self = .null
        case .boolean(let value): self = .boolean(value)
        case .number(let number): self = number.value.isFinite ? .number(literal: "\(number.value)") : .null
        case .string(let text): self = .string(text)
        case .array(let elements): self = .array(elements.map(Self.init(json5:)))
        case .object(let members):
            self = .object(
                Dictionary(members.map { (Array($0.key.utf8), Self(json5: $0.value)) }) { first, _ in first })
        }
    }

    package init(members: [String: JSONValue]) { self = JSONValue.object([:]).with(members) }

    package static func integer(_ value: Int) -> JSONValue { .number(literal: String(value)) }

    /// Returns this object with `members` added or replaced.
    package func with(_ members: [String: JSONValue]) -> JSONValue {
        guard case .object(let existing) = self else { preconditionFailure("only an object has members") }
        return .object(existing.merging(members.map { (Array($0.utf8), $1) }) { $1 })
    }

    package subscript(name: String) -> JSONValue? {
        if case .object(let members) = self { members[Array(name.utf8)] } else { nil }
    }

    package var string: String? {
        if case .string(let text) = self { text } else { nil }
    }

    /// The elements of an array. Any other value has none.
    package var elements: [JSONValue] {
        if case .array(let elements) = self { elements } else { [] }
    }

    /// The members of an object, sorted by name. Any other value has none.
    package var members: [(name: String, value: JSONValue)] {
        guard case .object(let members) = self else { return [] }
        return members.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map {
            (String(decoding: $0, as: UTF8.self), $1)
        }
    }

    /// The value as JSON on one line of printable ASCII, with the members of objects sorted by name.
    package var text: String {
        switch self {
        case .null: "null"
        case .boolean(let value): "\(value)"
        case .number(let literal): literal
        case .string(let text): Self.literal(text)
        case .array(let elements): "[\(elements.map(\.text).joined(separator: ","))]"
        case .object: "{\(members.map { "\(Self.literal($0.name)):\($0.value.text)" }.joined(separator: ","))}"
        }
    }

    private static func literal(_ text: String) -> String {
        var bytes = [UInt8(ascii: "\"")]
        for unit in text.utf16 {
            switch unit {
            case 0x22, 0x5c: bytes += [0x5c, UInt8(unit)]
            case 0x20..<0x7f: bytes.append(UInt8(unit))
            case _: bytes += "\\u\(String(0x10000 + Int(unit), radix: 16).dropFirst())".utf8
            }
        }
        return String(decoding: bytes + [UInt8(ascii: "\"")], as: UTF8.self)
    }
}

extension JSONValue: Encodable {
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .boolean(let value): try container.encode(value)
        case .number(let literal):
            if let integer = Int(literal) {
                try container.encode(integer)
            } else {
                try container.encode(Double(literal))
            }
        case .string(let value): try container.encode(value)
        case .array(let values): try container.encode(values)
        case .object: try container.encode(Dictionary(members.map { ($0.name, $0.value) }) { $1 })
        }
    }
}

extension JSONValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int) { self = .integer(value) }
    package init(booleanLiteral value: Bool) { self = .boolean(value) }
    package init(arrayLiteral elements: JSONValue...) { self = .array(elements) }
    package init(dictionaryLiteral elements: (String, JSONValue)...) { self.init(members: Dictionary(elements) { $1 }) }
}

private struct StrictJSONParser {
    private static let maxDepth = 64

    var rest: ArraySlice<UInt8>

    mutating func isAtEnd() -> Bool {
        skipWhitespace()
        return rest.isEmpty
    }

    mutating func value(depth: Int) -> JSONValue? {
        guard depth < Self.maxDepth else { return nil }
        if take(token: "{") { return members(depth: depth + 1) }
        if take(token: "[") { return elements(depth: depth + 1) }
        if take("\"") { return string().map { .string($0) } }
        if take("true") { return .boolean(true) }
        if take("false") { return .boolean(false) }
        return take("null") ? .null : number()
    }

    private mutating func members(depth: Int) -> JSONValue? {
        var members: [[UInt8]: JSONValue] = [:]
        if take(token: "}") { return .object(members) }
        repeat {
            guard take(token: "\""), let name = string(), take(token: ":"), let value = value(depth: depth),
                members.updateValue(value, forKey: Array(name.utf8)) == nil
            else { return nil }
        } while take(token: ",")
        return take("}") ? .object(members) : nil
    }

    private mutating func elements(depth: Int) -> JSONValue? {
        var elements: [JSONValue] = []
        if take(token: "]") { return .array(elements) }
        repeat {
            guard let value = value(depth: depth) else { return nil }
            elements.append(value)
        } while take(token: ",")
        return take("]") ? .array(elements) : nil
    }

    /// Parses a string whose opening quote has been consumed.
    private mutating func string() -> String? {
        var bytes: [UInt8] = []
        while let byte = rest.popFirst(), byte >= 0x20 {
            if byte == UInt8(ascii: "\"") { return String(validating: bytes, as: UTF8.self) }
            if byte == UInt8(ascii: "\\") {
                guard let scalar = escape() else { return nil }
                UTF8.encode(scalar) { bytes.append($0) }
            } else {
                bytes.append(byte)
            }
        }
        return nil
    }

    private mutating func escape() -> Unicode.Scalar? {
        guard let letter = rest.popFirst().map({ Unicode.Scalar($0) }) else { return nil }
        switch letter {
        case "\"", "\\", "/": return letter
        case "b": return "\u{8}"
        case "f": return "\u{c}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            guard let first = codeUnit() else { return nil }
            guard 0xd800..<0xdc00 ~= first else { return Unicode.Scalar(first) }
            guard take("\\u"), let second = codeUnit(), 0xdc00...0xdfff ~= second else { return nil }
            return Unicode.Scalar(0x10000 + (first - 0xd800) << 10 + (second - 0xdc00))
        case _: return nil
        }
    }

    private mutating func codeUnit() -> UInt32? {
        var unit: UInt32 = 0
        for _ in 0..<4 {
            guard let digit = rest.popFirst()?.hexadecimalValue else { return nil }
            unit = unit << 4 | UInt32(digit)
        }
        return unit
    }

    private mutating func number() -> JSONValue? {
        let start = rest
        _ = take("-")
        guard take("0") || takeDigits(), !take(".") || takeDigits() else { return nil }
        if take("e") || take("E") {
            _ = take("+") || take("-")
            guard takeDigits() else { return nil }
        }
        return .number(literal: String(decoding: start[..<rest.startIndex], as: UTF8.self))
    }

    private mutating func takeDigits() -> Bool {
        let count = rest.count
        rest = rest.drop { 0x30...0x39 ~= $0 }
        return rest.count < count
    }

    private mutating func skipWhitespace() { rest = rest.drop { $0 == 0x20 || $0 == 0x09 || $0 == 0x0a || $0 == 0x0d } }

    private mutating func take(token: String) -> Bool {
        skipWhitespace()
        return take(token)
    }

    private mutating func take(_ text: String) -> Bool {
        guard rest.starts(with: text.utf8) else { return false }
        rest = rest.dropFirst(text.utf8.count)
        return true
    }
}

extension String {
    /// Unlike `==`, this does not equate different code points, such as K and the Kelvin sign (RFC 7519 section 7.3).
    package func equalsExactly(_ other: String) -> Bool { utf8.elementsEqual(other.utf8) }
}

extension Sequence<String> {
    package func containsExactly(_ text: String) -> Bool { contains { $0.equalsExactly(text) } }
}
