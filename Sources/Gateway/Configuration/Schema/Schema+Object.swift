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

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    init<each Part: Sendable>(
        _ typed: repeat Field<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) {
        var fields: [AnyField] = []
        repeat fields.append((each typed).erased)
        self.init(fields.map(\.shape)) { [fields] members, reader in
            guard var values = reader.values(of: fields, among: members)?.makeIterator() else { return nil }
            // Each field gave one value of its own type, in this order.
            return make(repeat values.next()! as! each Part)
        }
    }
}

extension Schema {
    /// An object with exactly these keys.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func object<each Part: Sendable>(
        _ fields: repeat Field<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) -> Schema {
        object(of: FieldGroup(repeat each fields, make: make))
    }

    /// An object with exactly the keys of these groups.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func object<each Part: Sendable>(
        of groups: repeat FieldGroup<each Part>, make: @escaping @Sendable (repeat each Part) -> Value
    ) -> Schema {
        var fields: [FieldShape] = []
        repeat fields += (each groups).fields
        let all = FieldGroup<Value>(fields) { members, reader in
            let parts = (repeat (each groups).read(members, &reader))
            for part in repeat each parts {
                if part == nil { return nil }
            }
            return make(repeat (each parts)!)
        }
        return object(of: all)
    }

    /// An object with exactly the keys of this group.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func object(of group: FieldGroup<Value>) -> Schema {
        let known = group.fields.map(\.key)
        let required = group.fields.filter(\.isRequired)
        return Schema(.object(group.fields), write: { _ in "{}" }) { node, reader in
            guard let members = reader.members(of: node, known: known, required: required) else { return nil }
            return group.read(members, &reader)
        }
    }
}

extension SchemaReader {
    /// The object's members by key, after a report of every key that is unknown, missing or there twice.
    fileprivate mutating func members(
        of node: JSON5Value, known: [String], required: [FieldShape]
    ) -> [String: JSON5Value]? {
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
        for field in required where byKey[field.key] == nil {
            inside(key: field.key) { $0.report(at: node.offset, "missing", "use \(field.shape.summary)") }
        }
        return byKey
    }

    /// The members by key, after a report of every key that is there twice.
    mutating func distinctMembers(_ members: [JSON5Member]) -> [String: JSON5Value] {
        let byKey = Dictionary(members.lazy.map { ($0.key, $0.value) }) { _, last in last }
        if byKey.count == members.count { return byKey }
        var offsets: [String: Int] = [:]
        for member in members {
            guard let earlier = offsets.updateValue(member.keyOffset, forKey: member.key) else { continue }
            let line = line(at: earlier)
            inside(key: member.key) { $0.report(at: member.keyOffset, "duplicate key", "the first is on line \(line)") }
        }
        return byKey
    }

    /// One for each field, or nil after a report of all that is wrong with them.
    fileprivate mutating func values(of fields: [AnyField], among members: [String: JSON5Value]) -> [any Sendable]? {
        var values: [any Sendable] = []
        values.reserveCapacity(fields.count)
        for field in fields {
            if let value = field.read(among: members, &self) { values.append(value) }
        }
        return values.count == fields.count ? values : nil
    }
}
