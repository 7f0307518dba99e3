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
                reader.reject(node, "found \(node.kind)", "use \(expected)")
                return nil
            }
            do throws(SchemaValueError) {
                return try parse(text)
            } catch {
                reader.reject(node, error.message, error.hint)
                return nil
            }
        }
    }
}

extension Schema where Value == Bool {
    static var boolean: Schema {
        Schema(.scalar("true or false", .boolean)) { node, reader in
            if case .boolean(let value) = node.content { return value }
            let hint = node.string.flatMap(JSON5Parser.booleanHint(for:)) ?? "use true or false"
            reader.reject(node, "found \(node.kind)", hint)
            return nil
        }
    }
}

extension Schema where Value == Int {
    static func integer(_ range: ClosedRange<Int>) -> Schema {
        let expected = "a whole number from \(range.lowerBound) to \(range.upperBound)"
        return Schema(.scalar(expected, .integer(range))) { node, reader in
            guard case .number(let number) = node.content else {
                reader.reject(node, "found \(node.kind)", "use \(expected)")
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
