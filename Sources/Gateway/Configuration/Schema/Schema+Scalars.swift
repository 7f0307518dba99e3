import HTTP
import Model
import Posix

/// An enum whose raw values are keywords in configuration files.
typealias KeywordEnum = CaseIterable & Hashable & RawRepresentable<String> & Sendable

/// The reason why a string in a configuration file is invalid, with a hint for fixing it.
struct SchemaValueError: Error {
    let message: String
    let hint: String
}

extension Schema {
    /// Returns the schema of a string that `parse` accepts. `expected` describes valid values with an article, as in `a
    /// duration such as "500ms"`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func text(
        _ expected: String, kind: SchemaScalarKind = .text,
        write: @escaping @Sendable (Value) -> String = { "\"\($0)\"" },
        parse: @escaping @Sendable (String) throws(SchemaValueError) -> Value
    ) -> Schema {
        Schema(.scalar(expected, kind), write: write) { node, reader in
            guard case .string(let text) = node.content else {
                reader.report(at: node.offset, "found \(node.kind)", "use \(expected)")
                return nil
            }
            do throws(SchemaValueError) {
                return try parse(text)
            } catch {
                reader.report(at: node.offset, error.message, error.hint)
                return nil
            }
        }
    }
}

extension Schema where Value == Bool {
    static var boolean: Schema {
        Schema(.scalar("true or false", .boolean)) { node, reader in
            if case .boolean(let value) = node.content { return value }
            reader.report(at: node.offset, "found \(node.kind)", "use true or false")
            return nil
        }
    }
}

extension Schema where Value == Int {
    static func integer(_ range: ClosedRange<Int>) -> Schema {
        let expected = "a whole number from \(range.lowerBound) to \(range.upperBound)"
        return Schema(.scalar(expected, .integer(range))) { node, reader in
            guard case .number(let number) = node.content else {
                reader.report(at: node.offset, "found \(node.kind)", "use \(expected)")
                return nil
            }
            guard let value = number.integer, range.contains(value) else {
                let message = number.value.rounded() == number.value ? "out of range" : "not a whole number"
                reader.report(at: node.offset, "\(quoted(number.literal)) is \(message)", "use \(expected)")
                return nil
            }
            return value
        }
    }
}

extension Schema where Value == Int {
    /// Returns the schema of a size in bytes, written as a number or as a string with a unit.
    static func size(_ range: ClosedRange<Int>) -> Schema {
        let number = integer(range)
        let expected = "\(number.shape.summary), or a size such as \"64MB\""
        return Schema(.scalar(expected, .size(range))) { node, reader in
            guard case .string(let text) = node.content else { return number.read(node, &reader) }
            reader.requireLevel(.second)
            if let size = parseSize(text), range.contains(size) { return size }
            reader.report(at: node.offset, "\(quoted(text)) is not a size, or out of range", "use \(expected)")
            return nil
        }
    }
}

private let sizeUnits = [
    "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "KB": 1000, "MB": 1_000_000, "GB": 1_000_000_000, "B": 1,
]

/// Parses digits followed by a size unit. Returns nil for any other text and on overflow.
private func parseSize(_ text: String) -> Int? {
    let digits = text.prefix { $0.isASCII && $0.isNumber }
    guard let unit = sizeUnits[String(text.dropFirst(digits.count))], let count = Int(digits) else { return nil }
    let (product, overflow) = count.multipliedReportingOverflow(by: unit)
    return overflow ? nil : product
}

extension Schema where Value == UInt16 {
    static var port: Schema { Schema<Int>.integer(1...65535).map { UInt16($0) } }
}

extension Schema where Value: KeywordEnum {
    /// The schema that accepts one of the enum's keywords.
    static var choice: Schema {
        let keywords = Value.allCases.map(\.rawValue)
        let expected = "one of \(keywords.map(quoted).joined(separator: ", "))"
        return text(expected, kind: .keywords(keywords), write: { quoted($0.rawValue) }) {
            text throws(SchemaValueError) in
            if let value = Value(rawValue: text) { return value }
            throw SchemaValueError(
                message: "\(quoted(text)) is unknown",
                hint: SchemaReadingContext.suggestion(for: text, among: keywords, else: "use \(expected)"))
        }
    }
}

extension Schema where Value == String {
    /// The schema of a name that needs no quoting in a command line, URL or metric.
    static var name: Schema {
        let expected = "a name of 1 to 64 letters, digits, `-`, `_` or `.` that begins with a letter or digit"
        return text(expected, kind: .name) { text throws(SchemaValueError) in
            guard isName(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a name", hint: "use \(expected)")
            }
            return text
        }
    }

    package static func isName(_ text: String) -> Bool {
        let bytes = text.utf8
        guard 1...64 ~= bytes.count, bytes.first!.isASCIILetterOrDigit else { return false }
        return bytes.allSatisfy { $0.isASCIILetterOrDigit || "-_.".utf8.contains($0) }
    }

    static var filePath: Schema {
        let expected = "a path of 1 to 1024 bytes"
        return text(expected, kind: .filePath) { text throws(SchemaValueError) in
            guard 1...1024 ~= text.utf8.count, !text.utf8.contains(0) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a path", hint: "use \(expected)")
            }
            return text
        }
    }
}

extension Schema where Value == Nanoseconds {
    /// Returns the schema of a duration, written as an integer with a unit.
    static func duration(from minimum: Nanoseconds, to maximum: Nanoseconds) -> Schema {
        let bounds = "from \(durationText(minimum)) to \(durationText(maximum))"
        let expected = "a duration \(bounds), such as \"500ms\", \"2s\" or \"1m\""
        return text(expected, kind: .duration(minimum...maximum), write: { quoted(durationText($0)) }) {
            text throws(SchemaValueError) in
            guard let duration = parseDuration(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a duration", hint: "use \(expected)")
            }
            guard minimum <= duration && duration <= maximum else {
                throw SchemaValueError(message: "\(quoted(text)) is out of range", hint: "use a duration \(bounds)")
            }
            return duration
        }
    }
}

/// Parses digits followed by a time unit. Returns nil for any other text and on overflow.
private func parseDuration(_ text: String) -> Nanoseconds? {
    let digits = text.prefix { $0.isASCII && $0.isNumber }
    let suffix = text.dropFirst(digits.count)
    guard let unit = durationUnits.first(where: { $0.name == suffix }), let count = UInt64(digits) else { return nil }
    let (product, overflow) = count.multipliedReportingOverflow(by: unit.length.count)
    return overflow ? nil : Nanoseconds(product)
}
