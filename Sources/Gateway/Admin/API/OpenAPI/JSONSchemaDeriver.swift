import Model
import State

/// Derives the JSON Schema of a `Decodable` type by running its initializer against a decoder that records every value
/// requested. New properties therefore appear in the OpenAPI document automatically.
enum JSONSchemaDeriver {
    static func of<Document: Decodable>(_ type: Document.Type) -> JSONValue { schema(of: type).schema }

    /// Returns the JSON Schema of a type, and a placeholder value with which the enclosing type's decoding can
    /// continue.
    @_semantics("optimize.sil.specialize.generic.never")
    static func schema<Value: Decodable>(of type: Value.Type) -> (schema: JSONValue, sample: Value) {
        if let (schema, sample) = primitive(type) { return (schema, forceCast(sample)) }
        if let list = type as? any ArraySchemaProviding.Type { return (list.schema, forceCast(list.empty)) }
        if let words = type as? any EnumSchemaProviding.Type, let first = words.enumValues {
            return (["type": "string", "enum": .array(first.words.map { .string($0) })], forceCast(first.sample))
        }
        let recorder = SchemaRecordingDecoder()
        guard let sample = try? Value(from: recorder) else {
            preconditionFailure("\(type) decodes itself in a way that cannot be recorded")
        }
        var schema = recorder.schema
        if let annotatedType = type as? any JSONSchemaAnnotated.Type {
            schema = schema.annotated(annotatedType.properties).with(annotatedType.constraints)
        }
        return (schema, sample)
    }

    private static func primitive(_ type: Any.Type) -> (schema: JSONValue, sample: Any)? {
        switch type {
        case is String.Type: (["type": "string"], "")
        case is Bool.Type: (["type": "boolean"], false)
        case is Double.Type: (["type": "number"], 0.0)
        case let type as any UnsignedInteger.Type: (["type": "integer", "minimum": 0], zero(type))
        case let type as any SignedInteger.Type: (["type": "integer"], zero(type))
        case _: nil
        }
    }

    private static func zero<Number: BinaryInteger>(_ type: Number.Type) -> Any { Number.zero }

    private static func forceCast<Value>(_ value: Any) -> Value {
        guard let value = value as? Value else { preconditionFailure("the sample is of the type that was recorded") }
        return value
    }
}

/// A document type that adds descriptions or constraints to its derived JSON Schema.
protocol JSONSchemaAnnotated {
    /// Extra JSON Schema keywords, keyed by property name.
    static var properties: [String: [String: JSONValue]] { get }
    /// Extra JSON Schema keywords that concern several properties.
    static var constraints: [String: JSONValue] { get }
}

extension JSONSchemaAnnotated {
    static var constraints: [String: JSONValue] { [:] }
}

extension JSONValue {
    fileprivate func annotated(_ details: [String: [String: JSONValue]]) -> JSONValue {
        guard var properties = self["properties"] else { return self }
        for (name, detail) in details {
            guard let property = properties[name] else { preconditionFailure("there is no property \(name)") }
            properties = properties.with([name: property.with(detail)])
        }
        return with(["properties": properties])
    }

    /// The nullable form of this schema. For example, the type `"string"` becomes `["string", "null"]`.
    fileprivate var orNull: JSONValue {
        guard let type = self["type"]?.string else { return self }
        guard case .array(let words) = self["enum"] else { return with(["type": [.string(type), "null"]]) }
        return with(["type": [.string(type), "null"], "enum": .array(words + [.null])])
    }
}

private protocol ArraySchemaProviding {
    static var schema: JSONValue { get }
    static var empty: Any { get }
}

extension Array: ArraySchemaProviding where Element: Decodable {
    fileprivate static var schema: JSONValue { ["type": "array", "items": JSONSchemaDeriver.of(Element.self)] }
    fileprivate static var empty: Any { [Element]() }
}

/// An enumeration whose raw values form the `enum` list of its JSON Schema.
protocol EnumSchemaProviding {
    static var enumValues: (words: [String], sample: Any)? { get }
}

extension EnumSchemaProviding where Self: CaseIterable & RawRepresentable<String> {
    static var enumValues: (words: [String], sample: Any)? {
        allCases.first.map { (allCases.map(\.rawValue), $0) }
    }
}

/// A decoder that records the keys and types requested from it and returns placeholder values.
private final class SchemaRecordingDecoder: Decoder {
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]
    private var single: JSONValue?
    private var properties: [String: JSONValue] = [:]
    private var optional: Set<String> = []

    var schema: JSONValue {
        if let single { return single }
        let required = properties.keys.filter { !optional.contains($0) }.sorted()
        return [
            "type": "object", "properties": JSONValue(members: properties),
            "required": .array(required.map { .string($0) }),
        ]
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Keyed(recorder: self))
    }
    func unkeyedContainer() -> any UnkeyedDecodingContainer { preconditionFailure("lists are arrays") }
    func singleValueContainer() -> any SingleValueDecodingContainer { Single(recorder: self) }

    private struct Single: SingleValueDecodingContainer {
        let recorder: SchemaRecordingDecoder
        let codingPath: [any CodingKey] = []

        /// Marks the value as nullable in the derived JSON Schema, because a type that checks for null also encodes it.
        func decodeNil() -> Bool {
            recorder.single = .null
            return false
        }

        func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            let (schema, sample) = JSONSchemaDeriver.schema(of: type)
            recorder.single = recorder.single == .null ? schema.orNull : schema
            return sample
        }
    }

    private struct Keyed<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let recorder: SchemaRecordingDecoder
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        /// Marks the key as optional in the derived JSON Schema, because synthesized decoding calls this method only
        /// for optional properties.
        func contains(_ key: Key) -> Bool {
            recorder.optional.insert(key.stringValue)
            return true
        }
        func decodeNil(forKey key: Key) -> Bool { false }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            let (schema, sample) = JSONSchemaDeriver.schema(of: type)
            let mayBeNull = recorder.optional.contains(key.stringValue)
            recorder.properties[key.stringValue] = mayBeNull ? schema.orNull : schema
            return sample
        }

        func nestedContainer<NestedKey: CodingKey>(
            keyedBy type: NestedKey.Type, forKey key: Key
        ) -> KeyedDecodingContainer<NestedKey> { preconditionFailure("documents nest by type") }
        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer {
            preconditionFailure("documents nest by type")
        }
        func superDecoder() -> any Decoder { recorder }
        func superDecoder(forKey key: Key) -> any Decoder { recorder }
    }
}

extension BackendAdminMode: EnumSchemaProviding {}
extension MemberDirectory.VotingRole: EnumSchemaProviding {}
extension MemberDirectory.Transition: EnumSchemaProviding {}
extension LongLeaseStatus.Reason: EnumSchemaProviding {}
extension NodeRole: EnumSchemaProviding {}
extension ClusterHealth.Condition: EnumSchemaProviding {}
