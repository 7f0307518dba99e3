import Model
import Posix

/// One key of a configuration object, with the schema of its value.
struct SchemaField<Value: Sendable>: Sendable {
    private(set) var erased: AnySchemaField

    var shape: SchemaFieldShape { erased.shape }
    var key: String { shape.key }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func required(_ key: String, _ schema: Schema<Value>, parts: PartPermission, _ documentation: String)
        -> SchemaField
    {
        let shape = SchemaFieldShape(
            key: key, shape: schema.shape, isRequired: true, parts: parts, documentation: documentation)
        return SchemaField(erased: AnySchemaField(shape, schema))
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional(
        _ key: String, _ schema: Schema<Value>, default value: Value, parts: PartPermission, _ documentation: String
    ) -> SchemaField {
        let shape = SchemaFieldShape(
            key: key, shape: schema.shape, isRequired: false, defaultText: schema.write(value),
            parts: parts, documentation: documentation)
        return SchemaField(erased: AnySchemaField(shape, schema, default: value))
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func optional<Wrapped: Sendable>(
        _ key: String, _ schema: Schema<Wrapped>, parts: PartPermission, _ documentation: String
    ) -> SchemaField where Value == Wrapped? {
        let shape = SchemaFieldShape(
            key: key, shape: schema.shape, isRequired: false, parts: parts, documentation: documentation)
        return SchemaField(erased: AnySchemaField(shape, schema.map(Optional.some), default: .some(nil)))
    }

    /// Marks the key as introduced at a feature level. A configuration that uses the key can only be applied once all
    /// nodes support that level.
    func since(_ level: FeatureLevel) -> SchemaField { modified { $0.supportedSince = level } }

    /// Marks the key as required in objects that have none of the keys `substitutes`.
    func required(unless substitutes: String...) -> SchemaField {
        modified {
            $0.shape.isRequired = true
            $0.shape.substituteKeys = substitutes
            $0.shape.defaultText = nil
        }
    }

    /// Marks an optional array whose elements define names that other configuration keys refer to. If the array is
    /// omitted, references to such names are still reported as undefined.
    var definingNames: SchemaField { modified { $0.definesNames = true } }

    /// Marks a list that restricts clients. Omitting it admits everybody, but writing it empty is an unsafe setting.
    var withoutWrittenDefault: SchemaField { modified { $0.shape.defaultText = nil } }

    /// Omits the nested keys of this field from the configuration reference, which documents them elsewhere.
    var documentedElsewhere: SchemaField { modified { $0.shape.documentsNestedKeys = false } }

    /// Attaches an example value, in JSON5 syntax, for the configuration reference.
    func example(_ text: String) -> SchemaField { modified { $0.shape.example = text } }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func modified(_ change: (inout AnySchemaField) -> Void) -> SchemaField {
        var field = self
        change(&field.erased)
        return field
    }
}

/// A type-erased `SchemaField`. Most keys in a large file are omitted, and this type handles them without generic code,
/// which would look up type metadata for each key.
struct AnySchemaField: Sendable {
    fileprivate(set) var shape: SchemaFieldShape
    fileprivate var supportedSince: FeatureLevel?
    fileprivate var definesNames = false
    private let defaultValue: (any Sendable)?
    private let readValue: @Sendable (JSON5Value, inout SchemaReadingContext) -> (any Sendable)?

    fileprivate init<Value>(_ shape: SchemaFieldShape, _ schema: Schema<Value>, default defaultValue: Value? = nil) {
        self.shape = shape
        self.defaultValue = defaultValue.map { $0 }
        readValue = { node, reader in schema.read(node, &reader).map { $0 } }
    }

    /// Returns the field's value or default, which has exactly the field's type, or nil if the value is invalid or
    /// missing.
    func read(among members: [String: JSON5Value], _ reader: inout SchemaReadingContext) -> (any Sendable)? {
        guard let node = members[shape.key] else {
            if definesNames { reader.inside(key: shape.key) { $0.enterArray() } }
            return defaultValue
        }
        return reader.inside(key: shape.key) { reader in
            if let supportedSince { reader.requireLevel(supportedSince) }
            reader.checkPermission(of: shape, for: node)
            return readValue(node, &reader)
        }
    }
}
