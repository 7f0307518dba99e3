import HTTP
import Model
import Posix

/// Replaces the alternative spellings that any key allows, such as `"80"` for `80`, before schemas and inheritance see
/// a file.
extension SchemaReadingContext {
    /// The top-level key through which editors find a file's JSON Schema.
    static let editorSchemaKey = "$schema"

    mutating func normalizedFile(_ root: JSON5Value, as shape: SchemaShape) -> JSON5Value {
        var file = root
        if case .object(var members) = file.content,
            let index = members.firstIndex(where: { $0.key == Self.editorSchemaKey })
        {
            let reference = members.remove(at: index).value
            if reference.string == nil {
                inside(key: Self.editorSchemaKey) { reader in
                    reader.reject(reference, "found \(reference.kind)", "use the path or URL of a JSON Schema")
                }
            }
            file.content = .object(members)
        }
        if let content = normalized(file, as: shape) { file.content = content }
        return file
    }

    /// Returns the standard spelling of a value, or nil if there is nothing to replace. Invalid values are left for
    /// their schemas to report.
    private func normalized(_ node: JSON5Value, as shape: SchemaShape) -> JSON5Value.Content? {
        switch shape {
        case .scalar(_, let kind): return normalized(node.content, as: kind)
        case .shorthand(let shorthand, let full):
            return normalized(node, as: full.accepts(node.content) ? full : shorthand)
        case .array(let element, let count):
            if let elements = node.elements { return normalized(elements, as: element).map { .array($0) } }
            guard count.contains(1), element.isPlausibleElement(node) else { return nil }
            return .array(normalized([node], as: element) ?? [node])
        case .dictionary(let element): return normalizedMembers(of: node, allowsNull: false) { _ in element }
        case .object, .tagged:
            let fields = shape.fields(for: node)
            return normalizedMembers(of: node, allowsNull: true) { key in fields.first { $0.key == key }?.shape }
        }
    }

    private func normalized(_ elements: [JSON5Value], as shape: SchemaShape) -> [JSON5Value]? {
        var result: [JSON5Value]?
        for (index, element) in elements.enumerated() {
            guard let content = normalized(element, as: shape) else { continue }
            if result == nil { result = elements }
            result?[index].content = content
        }
        return result
    }

    /// - Parameter allowsNull: Whether `null` stands for an omitted key.
    private func normalizedMembers(
        of node: JSON5Value, allowsNull: Bool, shape: (String) -> SchemaShape?
    ) -> JSON5Value.Content? {
        guard case .object(var members) = node.content else { return nil }
        var isChanged = false
        var nullKeys: Set<String> = []
        for (index, member) in members.enumerated() {
            guard let shape = shape(member.key) else { continue }
            if allowsNull, case .null = member.value.content {
                nullKeys.insert(member.key)
            } else if let content = normalized(member.value, as: shape) {
                members[index].value.content = content
                isChanged = true
            }
        }
        // A duplicate key stays, so that it is reported.
        for key in nullKeys where members.count(where: { $0.key == key }) == 1 { members.removeAll { $0.key == key } }
        return isChanged || !nullKeys.isEmpty ? .object(members) : nil
    }

    private func normalized(_ content: JSON5Value.Content, as kind: SchemaScalarKind) -> JSON5Value.Content? {
        switch (kind, content) {
        case (.boolean, .string(let text)): Bool(text).map { .boolean($0) }
        case (.integer, .string(let text)), (.number, .string(let text)), (.size, .string(let text)):
            JSON5Number(digits: text).map { .number($0) }
        case (.keywords(let keywords), .number(let number)) where keywords.contains(number.literal):
            .string(number.literal)
        default: nil
        }
    }
}

extension SchemaShape {
    /// Returns the keys that an object may have, given its tag. There are none if the tag is invalid.
    fileprivate func fields(for node: JSON5Value) -> [SchemaFieldShape] {
        switch self {
        case .object(let fields): return fields
        case .tagged(let key, let alternatives):
            if let keyword = node[key]?.string { return alternatives[keyword] ?? [] }
            let standard = alternatives.first { keyword, fields in
                fields.contains { $0.key == key && $0.defaultText == quoted(keyword) }
            }
            return standard?.value ?? []
        case .scalar, .array, .dictionary, .shorthand: return []
        }
    }

    /// Returns whether a value in place of an array was meant as its only element. An object without any known key was
    /// more likely meant as a map from names to elements.
    fileprivate func isPlausibleElement(_ node: JSON5Value) -> Bool {
        switch self {
        case .scalar, .array, .dictionary: accepts(node.content)
        case .object(let fields): fields.contains { node[$0.key] != nil }
        case .tagged(_, let alternatives): alternatives.values.contains { Self.object($0).isPlausibleElement(node) }
        case .shorthand(let shorthand, let full): shorthand.isPlausibleElement(node) || full.isPlausibleElement(node)
        }
    }
}

extension JSON5Number {
    /// Parses a whole number that was written as a string.
    init?(digits text: String) {
        guard text.utf8.first != UInt8(ascii: "+"), let integer = Int(text) else { return nil }
        self.init(literal: text, value: Double(integer), integer: integer)
    }
}
