import Posix

/// One key of an object with the schema of its value.
struct Field<Value: Sendable>: Sendable {
    private(set) var erased: AnyField

    var shape: FieldShape { erased.shape }
    var key: String { shape.key }

    /// A key that must be there.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func required(_ key: String, _ schema: Schema<Value>, _ documentation: String) -> Field {
        let shape = FieldShape(key: key, shape: schema.shape, isRequired: true, documentation: documentation)
        return Field(erased: AnyField(shape, schema))
    }

    /// A key that may be left out, which means `value`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional(
        _ key: String, _ schema: Schema<Value>, default value: Value, _ documentation: String
    ) -> Field {
        let shape = FieldShape(
            key: key, shape: schema.shape, isRequired: false, defaultText: schema.write(value),
            documentation: documentation)
        return Field(erased: AnyField(shape, schema, default: value))
    }

    /// A key that may be left out, which means nil.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional<Wrapped: Sendable>(
        _ key: String, _ schema: Schema<Wrapped>, _ documentation: String
    ) -> Field where Value == Wrapped? {
        let shape = FieldShape(key: key, shape: schema.shape, isRequired: false, documentation: documentation)
        return Field(erased: AnyField(shape, schema.map(Optional.some), default: .some(nil)))
    }

    /// A key that earlier programs do not know: a configuration with it is applied once all nodes run later ones.
    func since(_ level: FeatureLevel) -> Field { changed { $0.knownSince = level } }

    /// A key that earlier programs require: a configuration without it is applied once all nodes run later ones.
    func optional(since level: FeatureLevel) -> Field { changed { $0.optionalSince = level } }

    /// The same of an array with names that others refer to: left out, it has none.
    var definingNames: Field { changed { $0.definesNames = true } }

    /// The same with a value whose keys the reference explains at another place.
    var explainedElsewhere: Field { changed { $0.shape.hasSections = false } }

    /// The same, documented with a value as it could be written.
    func example(_ text: String) -> Field { changed { $0.shape.example = text } }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func changed(_ change: (inout AnyField) -> Void) -> Field {
        var field = self
        change(&field.erased)
        return field
    }
}

/// A field whatever the type of its value. Most keys of a large file are left out, and this reads them without generic code,
/// which would look up type metadata for each.
struct AnyField: Sendable {
    fileprivate(set) var shape: FieldShape
    fileprivate var knownSince: FeatureLevel?
    fileprivate var optionalSince: FeatureLevel?
    fileprivate var definesNames = false
    private let standard: (any Sendable)?
    private let readValue: @Sendable (JSON5Value, inout SchemaReader) -> (any Sendable)?

    fileprivate init<Value>(_ shape: FieldShape, _ schema: Schema<Value>, default standard: Value? = nil) {
        self.shape = shape
        self.standard = standard.map { $0 }
        readValue = { node, reader in schema.read(node, &reader).map { $0 } }
    }

    /// A value of exactly the field's type; nil after a problem.
    func read(among members: [String: JSON5Value], _ reader: inout SchemaReader) -> (any Sendable)? {
        guard let node = members[shape.key] else {
            if definesNames { reader.inside(key: shape.key) { $0.enterArray() } }
            if let optionalSince { reader.inside(key: shape.key) { $0.need(optionalSince) } }
            return standard
        }
        return reader.inside(key: shape.key) { reader in
            if let knownSince { reader.need(knownSince) }
            return readValue(node, &reader)
        }
    }
}
