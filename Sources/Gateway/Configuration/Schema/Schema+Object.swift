import Posix

/// One key of an object with the schema of its value.
struct Field<Value: Sendable>: Sendable {
    let key: String
    let shape: FieldShape
    /// Nothing for a key that is left out.
    let read: @Sendable (JSON5Value?, inout SchemaReader) -> Value?

    /// A key that must be there.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func required(_ key: String, _ schema: Schema<Value>, _ documentation: String) -> Field {
        let shape = FieldShape(key: key, shape: schema.shape, isRequired: true, documentation: documentation)
        return Field(key: key, shape: shape) { node, reader in node.flatMap { schema.read($0, &reader) } }
    }

    /// A key that may be left out, which means `value`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional(
        _ key: String, _ schema: Schema<Value>, default value: Value, _ documentation: String
    ) -> Field {
        let shape = FieldShape(
            key: key, shape: schema.shape, isRequired: false, defaultText: schema.write(value),
            documentation: documentation)
        return Field(key: key, shape: shape) { node, reader in
            guard let node else { return value }
            return schema.read(node, &reader)
        }
    }

    /// A key that may be left out, which means nil.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional<Wrapped: Sendable>(
        _ key: String, _ schema: Schema<Wrapped>, _ documentation: String
    ) -> Field where Value == Wrapped? {
        let shape = FieldShape(key: key, shape: schema.shape, isRequired: false, documentation: documentation)
        return Field(key: key, shape: shape) { node, reader in
            guard let node else { return .some(nil) }
            return schema.read(node, &reader).map { .some($0) }
        }
    }
}

extension Field {
    /// A key that earlier programs do not know: a configuration with it is applied once all nodes run later ones.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func since(_ level: FeatureLevel) -> Field {
        Field(key: key, shape: shape) { node, reader in
            if node != nil { reader.need(level) }
            return read(node, &reader)
        }
    }

    /// The same of an array with names that others refer to: left out, it has none.
    var definingNames: Field {
        Field(key: key, shape: shape) { node, reader in
            if node == nil { reader.enterArray() }
            return read(node, &reader)
        }
    }

    /// The same with a value whose keys the reference explains at another place.
    var explainedElsewhere: Field {
        var shape = shape
        shape.hasSections = false
        return Field(key: key, shape: shape, read: read)
    }

    /// The same, documented with a value as it could be written.
    func example(_ text: String) -> Field {
        var shape = shape
        shape.example = text
        return Field(key: key, shape: shape, read: read)
    }
}

/// Keys that belong together, in whatever object they stand.
struct FieldGroup<Value: Sendable>: Sendable {
    let fields: [FieldShape]
    /// Of the object's members those that have a value, by their keys.
    let read: @Sendable ([String: JSON5Value], inout SchemaReader) -> Value?

    init(
        _ fields: [FieldShape], read: @escaping @Sendable ([String: JSON5Value], inout SchemaReader) -> Value?
    ) {
        self.fields = fields
        self.read = read
    }

    init<each Part: Sendable>(
        _ fields: repeat Field<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) {
        var shapes: [FieldShape] = []
        repeat shapes.append((each fields).shape)
        self.init(shapes) { members, reader in
            let parts = (repeat reader.read(each fields, members))
            for part in repeat each parts {
                if part == nil { return nil }
            }
            return make(repeat (each parts)!)
        }
    }
}

extension Schema {
    /// An object with exactly these keys.
    static func object<each Part: Sendable>(
        _ fields: repeat Field<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) -> Schema {
        object(of: FieldGroup(repeat each fields, make: make)) { $0 }
    }

    /// An object with exactly the keys of these groups.
    static func object<each Part: Sendable>(
        of groups: repeat FieldGroup<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) -> Schema {
        var shapes: [FieldShape] = []
        repeat shapes += (each groups).fields
        let fieldShapes = shapes
        return Schema(.object(fieldShapes), write: { _ in "{}" }) { node, reader in
            guard let members = reader.members(of: node, fieldShapes) else { return nil }
            let parts = (repeat (each groups).read(members, &reader))
            for part in repeat each parts {
                if part == nil { return nil }
            }
            return make(repeat (each parts)!)
        }
    }
}

extension SchemaReader {
    /// The object's members by key, after a report of every key that is unknown, missing or there twice.
    fileprivate mutating func members(of node: JSON5Value, _ fields: [FieldShape]) -> [String: JSON5Value]? {
        let known = fields.map(\.key)
        guard case .object(let members) = node.content else {
            report(at: node.offset, "found \(node.kind)", "use an object with \(known.joined(separator: ", "))")
            return nil
        }
        let byKey = distinctMembers(members)
        for member in members where !known.contains(member.key) {
            inside(key: member.key) { reader in
                reader.report(
                    at: member.keyOffset, "unknown key",
                    ForeignKeys.advice(for: member.key, among: known)
                        ?? SchemaReader.advice(for: member.key, among: known, else: "remove it"))
            }
        }
        for field in fields where field.isRequired && byKey[field.key] == nil {
            inside(key: field.key) { $0.report(at: node.offset, "missing", "use \(field.shape.summary)") }
        }
        return byKey
    }

    /// The members by key, after a report of every key that is there twice.
    mutating func distinctMembers(_ members: [JSON5Member]) -> [String: JSON5Value] {
        var first: [String: JSON5Member] = [:]
        for member in members {
            guard let earlier = first.updateValue(member, forKey: member.key) else { continue }
            let line = line(at: earlier.keyOffset)
            inside(key: member.key) { $0.report(at: member.keyOffset, "duplicate key", "the first is on line \(line)") }
        }
        return first.mapValues(\.value)
    }

    fileprivate mutating func read<Part: Sendable>(_ field: Field<Part>, _ members: [String: JSON5Value]) -> Part? {
        inside(key: field.key) { field.read(members[field.key], &$0) }
    }
}
