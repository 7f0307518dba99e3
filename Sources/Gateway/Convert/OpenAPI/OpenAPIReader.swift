import HTTP
import Model
import Posix
import YAML

/// A mapping of the document, with the fields that its `$ref` brings in.
struct OpenAPIObject {
    struct Field {
        let name: String
        let value: JSON5Value
        /// The position of the name.
        let offset: Int
    }

    private(set) var fields: [Field] = []
    private var indexes: [String: Int] = [:]

    subscript(name: String) -> JSON5Value? { indexes[name].map { index in fields[index].value } }

    /// Returns false if the object already has a field of that name.
    fileprivate mutating func add(_ field: Field) -> Bool {
        guard indexes[field.name] == nil else { return false }
        indexes[field.name] = fields.count
        fields.append(field)
        return true
    }
}

/// Reads the values of a document as they are asked for, so schemas cost nothing and their references do not matter.
final class OpenAPIReader {
    /// References can repeat a value any number of times, so the size of the text does not bound the work.
    private static let maxSteps: Int = 1_000_000
    private static let bytesPerStep: Int = 16
    private static let maxChainedReferences: Int = 32
    /// The fields that may stand beside a `$ref` whose target has them too.
    private static let overridableFields: [String] = ["summary", "description"]

    let file: String
    private let document: YAMLDocument
    private var steps: Int = 0
    /// The mappings that references have led through, by their pointers.
    private var containers: [[String]: OpenAPIObject] = [:]

    /// - Parameter bytes: The text in UTF-8.
    init(_ bytes: [UInt8], file: String) throws(SourceError) {
        self.file = file
        do throws(YAMLError) { document = try YAMLDocument(bytes) } catch {
            throw SourceError(SourceLine(file: file, number: error.line), "this line \(error.problem)")
        }
    }

    var root: JSON5Value { document.root }

    func line(at offset: Int) -> SourceLine { SourceLine(file: file, number: document.line(at: offset)) }

    func error(at offset: Int, _ message: String) -> SourceError { SourceError(line(at: offset), message) }

    /// - Parameter what: The name of the value in messages.
    func object(_ value: JSON5Value, _ what: String) throws(SourceError) -> OpenAPIObject {
        var object: OpenAPIObject = OpenAPIObject()
        var followed: [String] = []
        var next: JSON5Value? = value
        while let current = next {
            let own: OpenAPIObject = try fields(of: current, what)
            for field in own.fields where field.name != "$ref" {
                guard object.add(field) || Self.overridableFields.contains(field.name) else {
                    throw error(at: field.offset, "\(quoted(field.name)) is also set beside a $ref to here; keep one")
                }
            }
            guard let reference = own["$ref"] else { break }
            let address: String = try text(reference, "$ref")
            guard !followed.contains(address), followed.count < Self.maxChainedReferences else {
                throw error(
                    at: reference.offset,
                    "this $ref is in a cycle, or in a chain of more than \(Self.maxChainedReferences); "
                        + "let it name the definition itself")
            }
            followed.append(address)
            next = try target(of: address, at: reference.offset)
        }
        return object
    }

    func list(_ value: JSON5Value, _ what: String) throws(SourceError) -> [JSON5Value] {
        guard case .array(let elements) = value.content else { throw mismatch(value, what, expected: "a list") }
        try spend(elements.count, at: value.offset)
        return elements
    }

    /// A number counts as text, because YAML does not tell `default: 443` from `default: "443"` here either.
    func text(_ value: JSON5Value, _ what: String) throws(SourceError) -> String {
        switch value.content {
        case .string(let text):
            try spend(text.utf8.count / Self.bytesPerStep, at: value.offset)
            return text
        case .number(let number): return number.literal
        case .null, .boolean, .array, .object: throw mismatch(value, what, expected: "a string")
        }
    }

    /// Returns nil if the field is absent or null.
    func text(_ name: String, in object: OpenAPIObject) throws(SourceError) -> String? {
        guard let value = object[name], value.content != .null else { return nil }
        return try text(value, name)
    }

    func spend(_ count: Int, at offset: Int) throws(SourceError) {
        steps += count
        guard steps <= Self.maxSteps else {
            throw error(at: offset, "the paths, with what their references repeat, are too large; split the document")
        }
    }

    private func fields(of value: JSON5Value, _ what: String) throws(SourceError) -> OpenAPIObject {
        guard case .object(let members) = value.content else { throw mismatch(value, what, expected: "an object") }
        var object: OpenAPIObject = OpenAPIObject()
        for member in members {
            try spend(1 + member.key.utf8.count / Self.bytesPerStep, at: member.keyOffset)
            guard object.add(OpenAPIObject.Field(name: member.key, value: member.value, offset: member.keyOffset))
            else { throw error(at: member.keyOffset, "\(quoted(member.key)) occurs twice in \(what); keep one") }
        }
        return object
    }

    /// Evaluates a JSON Pointer in the fragment of a URI (RFC 6901, section 6).
    private func target(of address: String, at offset: Int) throws(SourceError) -> JSON5Value {
        guard let pointer = address.removing(prefix: "#/") else {
            throw error(
                at: offset, "only references that start with #/ are followed; bundle the document into one file")
        }
        var value: JSON5Value = root
        var walked: [String] = []
        for token in (PercentEncoding.decode(pointer) ?? pointer).split(separator: "/") {
            let name: String = String(token.replacing("~1", with: "/").replacing("~0", with: "~"))
            guard let child = try child(name, of: value, at: walked) else {
                throw error(at: offset, "this $ref leads nowhere; the document has no \(quoted(name)) in that place")
            }
            value = child
            walked.append(name)
        }
        return value
    }

    private func child(_ name: String, of value: JSON5Value, at pointer: [String]) throws(SourceError) -> JSON5Value? {
        switch value.content {
        case .array(let elements):
            return Int(name).flatMap { index in elements.indices.contains(index) ? elements[index] : nil }
        case .object:
            if containers[pointer] == nil { containers[pointer] = try fields(of: value, "an object") }
            return containers[pointer]?[name]
        case .null, .boolean, .number, .string: return nil
        }
    }

    private func mismatch(_ value: JSON5Value, _ what: String, expected: String) -> SourceError {
        error(at: value.offset, "\(what) must be \(expected), but is \(value.kind)")
    }
}
