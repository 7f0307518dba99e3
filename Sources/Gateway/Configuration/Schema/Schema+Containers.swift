import Model
import Posix

extension Schema {
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func array<Element: Sendable>(
        of element: Schema<Element>, count allowed: ClosedRange<Int>
    ) -> Schema where Value == [Element] {
        let shape = SchemaShape.array(of: element.shape, count: allowed)
        return Schema(shape, write: { "[\($0.map(element.write).joined(separator: ", "))]" }) { node, reader in
            guard case .array(let nodes) = node.content else {
                reader.reject(node, "found \(node.kind)", "use \(shape.summary)")
                return nil
            }
            guard nodes.count <= allowed.upperBound else {
                reader.report(at: node.offset, "found \(nodes.count) elements", "use at most \(allowed.upperBound)")
                return nil
            }
            // The names in a list that is too long are never read, so references to them cannot be checked.
            reader.enterArray()
            if nodes.count < allowed.lowerBound {
                reader.report(at: node.offset, "found \(nodes.count) elements", "use at least \(allowed.lowerBound)")
                return nil
            }
            var elements: [Element] = []
            elements.reserveCapacity(nodes.count)
            for (index, node) in nodes.enumerated() {
                if let value = reader.inside(index: index, { element.read(node, &$0) }) { elements.append(value) }
            }
            return elements.count == nodes.count ? elements : nil
        }
    }

    /// Returns the schema of an object whose keys are names that the operator chooses.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func dictionary<Element: Sendable>(
        of element: Schema<Element>, maximumCount: Int
    ) -> Schema where Value == [String: Element] {
        let entries = Schema<[SchemaDictionaryEntry<Element>]>.entries(of: element, maximumCount: maximumCount)
        return entries.map(write: { _ in "{}" }) { entries in
            Dictionary(entries.map { ($0.key, $0.value) }) { first, _ in first }
        }
    }

    /// Returns the schema of an object with operator-chosen keys, read as an array of entries in file order.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func entries<Element: Sendable>(
        of element: Schema<Element>, maximumCount: Int,
        key check: @escaping @Sendable (String) throws(SchemaValueError) -> Void = { _ in }
    ) -> Schema where Value == [SchemaDictionaryEntry<Element>] {
        Schema(.dictionary(of: element.shape), write: { _ in "{}" }) { node, reader in
            guard case .object(let members) = node.content else {
                reader.report(at: node.offset, "found \(node.kind)", "use an object of at most \(maximumCount) keys")
                return nil
            }
            guard members.count <= maximumCount else {
                reader.report(at: node.offset, "found \(members.count) keys", "use at most \(maximumCount)")
                return nil
            }
            guard reader.distinctMembers(members).count == members.count else { return nil }
            let entries = members.compactMap { member in
                reader.inside(key: member.key) { reader -> SchemaDictionaryEntry<Element>? in
                    do throws(SchemaValueError) {
                        try check(member.key)
                    } catch {
                        reader.report(at: member.keyOffset, error.message, error.hint)
                        return nil
                    }
                    return element.read(member.value, &reader).map { SchemaDictionaryEntry(key: member.key, value: $0) }
                }
            }
            return entries.count == members.count ? entries : nil
        }
    }

    /// Returns a schema that also accepts a shorthand form, which `convert` turns into a value.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func orShorthand<Shorthand: Sendable>(
        _ shorthand: Schema<Shorthand>,
        _ convert: @escaping @Sendable (Shorthand) -> Value
    ) -> Schema {
        Schema(.shorthand(shorthand.shape, full: shape), write: write) { node, reader in
            if shape.accepts(node.content) { return read(node, &reader) }
            return shorthand.read(node, &reader).map(convert)
        }
    }

    /// Returns a schema for a key that also takes a boolean, and is true by default.
    func orBoolean(meaning convert: @escaping @Sendable (Bool) -> Value) -> Schema {
        let both = orShorthand(Schema<Bool>.boolean, convert)
        return Schema(both.shape, write: { _ in "true" }) { node, reader in both.read(node, &reader) }
    }

    /// Returns a schema that also accepts a shorthand form, which `members` expands into an object.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func orShorthand(
        _ shorthand: SchemaShape,
        meaning members: @escaping @Sendable (JSON5Value) -> [JSON5Member]
    ) -> Schema {
        Schema(.shorthand(shorthand, full: shape), write: write) { node, reader in
            if shape.accepts(node.content) { return read(node, &reader) }
            return read(JSON5Value(content: .object(members(node)), offset: node.offset, end: node.end), &reader)
        }
    }

    /// Returns a schema that accepts a single value or an array of distinct values.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func oneOrMore<Element: Sendable & CustomStringConvertible>(
        _ element: Schema<Element>, upTo maximumCount: Int
    ) -> Schema where Value == [Element] {
        let list = Schema.array(of: element.distinct(), count: 1...maximumCount)
        return Schema(.shorthand(element.shape, full: list.shape), write: { element.write($0[0]) }) { node, reader in
            guard case .array = node.content else { return element.read(node, &reader).map { [$0] } }
            return list.read(node, &reader)
        }
    }

    /// Returns the schema of a tagged union: an object in which the value of `key` selects the other keys. Every
    /// alternative includes `key` among its fields. If the tag is invalid, the alternative that recognizes the most
    /// keys reports the problems.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func tagged<Tag: KeywordEnum>(
        _ key: String, default fallback: Tag?, write: @escaping @Sendable (Value) -> String = { _ in "{}" },
        _ alternative: (Tag) -> Schema
    ) -> Schema {
        let alternatives = Dictionary(uniqueKeysWithValues: Tag.allCases.map { ($0, alternative($0)) })
        let shape = SchemaShape.tagged(
            key: key,
            alternatives: Dictionary(
                uniqueKeysWithValues: alternatives.map { ($0.key.rawValue, $0.value.fields) }))
        return Schema(shape, write: write) { node, reader in
            let tag =
                tag(of: node, key, default: fallback)
                ?? Tag.allCases.min { one, two in
                    alternatives[one]!.unknownKeys(in: node) < alternatives[two]!.unknownKeys(in: node)
                }
            return tag.flatMap { alternatives[$0]?.read(node, &reader) }
        }
    }

    private static func tag<Tag: KeywordEnum>(of node: JSON5Value, _ key: String, default fallback: Tag?) -> Tag? {
        guard let member = node.member(key) else { return fallback }
        guard case .string(let keyword) = member.value.content else { return nil }
        return Tag(rawValue: keyword)
    }

    private var fields: [SchemaFieldShape] {
        switch shape {
        case .object(let fields): fields
        case .scalar, .array, .dictionary, .tagged, .shorthand: []
        }
    }

    private func unknownKeys(in node: JSON5Value) -> Int {
        guard case .object(let members) = node.content else { return 0 }
        return members.count { member in !fields.contains { $0.key == member.key } }
    }
}

/// One key and value of an object whose keys the operator chooses.
struct SchemaDictionaryEntry<Value: Sendable>: Sendable {
    var key: String
    var value: Value
}
