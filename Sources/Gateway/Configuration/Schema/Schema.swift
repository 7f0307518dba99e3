import Model
import Posix

/// Parses, validates and documents one type of value in a configuration file.
///
/// A schema does not stop at the first problem. It reports each one to the `SchemaReadingContext`, continues, and finally
/// returns nil.
///
/// The generic builders disable specialization, because the specialized copies would make up a tenth of the module's
/// code.
package struct Schema<Value: Sendable>: Sendable {
    package let shape: SchemaShape
    let read: @Sendable (JSON5Value, inout SchemaReadingContext) -> Value?
    /// Formats a value in JSON5 syntax, to document defaults.
    let write: @Sendable (Value) -> String

    init(
        _ shape: SchemaShape, write: @escaping @Sendable (Value) -> String = { "\($0)" },
        read: @escaping @Sendable (JSON5Value, inout SchemaReadingContext) -> Value?
    ) {
        self.shape = shape
        self.read = read
        self.write = write
    }

    /// Parses and validates a newly submitted file, throwing all of its problems at once.
    package func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> Value {
        try load(bytes, file: file, as: .new).value
    }

    /// Parses and validates a configuration file, and also returns its warnings and the feature level that nodes must
    /// support to read it.
    package func load(
        _ bytes: [UInt8], file: String, as origin: LoadedConfiguration<Value>.Origin
    ) throws(ConfigurationProblems) -> LoadedConfiguration<Value> {
        try load(ConfigurationSourceText(file: file, bytes: bytes), as: origin, part: nil)
    }

    func load(
        _ source: ConfigurationSourceText, as origin: LoadedConfiguration<Value>.Origin, part: PartReadingState?
    ) throws(ConfigurationProblems) -> LoadedConfiguration<Value> {
        let root: JSON5Value
        do throws(JSON5SyntaxError) {
            root = try JSON5Parser.parse(source.bytes)
        } catch {
            throw ConfigurationProblems(problems: [
                ForeignFileFormat.problem(in: source)
                    ?? source.problem(at: error.offset, path: "syntax", message: error.message, hint: error.hint)
            ])
        }
        var reader = SchemaReadingContext(source: source)
        reader.part = part
        let value = read(reader.normalizedFile(root, as: shape), &reader)
        if value != nil { reader.reportMisplacedSecrets(in: root) }
        let (levelRequirement, warnings, secrets) = (reader.levelRequirement, reader.warnings, reader.secretReferences)
        let violations = reader.part?.violations ?? []
        let unsafeSettings: [UnsafeSetting] = reader.unsafeSettings
        let (errors, errorsUnlessStored) = reader.finish()
        let problems: [ConfigurationProblem] =
            switch origin {
            case .new: errors + errorsUnlessStored + unsafeSettings.problems
            case .change: errors + errorsUnlessStored
            case .stored: errors
            }
        guard let value, problems.isEmpty else {
            throw ConfigurationProblems(problems: problems.sorted(by: ConfigurationProblem.isBefore))
        }
        return LoadedConfiguration(
            value: value, warnings: errorsUnlessStored + warnings, levelRequirement: levelRequirement,
            secretReferences: secrets, grantViolations: violations, unsafeSettings: unsafeSettings)
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func map<Result: Sendable>(
        write: @escaping @Sendable (Result) -> String = { "\($0)" }, _ convert: @escaping @Sendable (Value) -> Result
    ) -> Schema<Result> {
        Schema<Result>(shape, write: write) { node, reader in self.read(node, &reader).map(convert) }
    }

    /// Returns a schema that applies `transform` to the JSON5 value before reading it.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func preprocessed(_ transform: @escaping @Sendable (JSON5Value, inout SchemaReadingContext) -> JSON5Value) -> Schema
    {
        Schema(shape, write: write) { node, reader in read(transform(node, &reader), &reader) }
    }

    /// Returns a schema that also checks a validation rule about the whole value. A violation is reported at the value
    /// of `key`, if given.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func rule(
        as severity: RuleSeverity = .invalid, at key: String? = nil,
        _ isSatisfied: @escaping @Sendable (Value) -> Bool,
        message: String, hint: String
    ) -> Schema {
        Schema(shape, write: write) { node, reader in
            guard let value = self.read(node, &reader) else { return nil }
            if isSatisfied(value) { return value }
            let offset = key.flatMap { node.member($0)?.value.offset } ?? node.offset
            func report(_ reader: inout SchemaReadingContext) { reader.report(as: severity, at: offset, message, hint) }
            if let key { reader.inside(key: key, report) } else { report(&reader) }
            return severity == .invalid ? nil : value
        }
    }

    /// Returns a schema that warns about a value that is valid but probably unintended.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func warning(unless isPlausible: @escaping @Sendable (Value) -> Bool, message: String, hint: String) -> Schema {
        Schema(shape, write: write) { node, reader in
            let value = self.read(node, &reader)
            if let value, !isPlausible(value) { reader.warn(at: node.offset, message, hint) }
            return value
        }
    }

    /// Returns a schema whose value must be unique among the elements of the innermost enclosing array. A duplicate
    /// yields no value, so the rules for the array and for the whole file never see one.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func distinct(by text: @escaping @Sendable (Value) -> String = { "\($0)" }) -> Schema {
        Schema(shape, write: write) { node, reader in
            guard let value = self.read(node, &reader) else { return nil }
            return reader.define(text(value), at: node.offset) ? value : nil
        }
    }
}

extension Schema where Value == String {
    /// Returns a schema for a reference to a name that the configuration must define at the key path `target`, such as
    /// `upstreams[].name`. The schema at `target` must be `distinct`.
    func reference(to target: String, _ targetKind: String) -> Schema {
        Schema(shape, write: write) { node, reader in
            self.read(node, &reader).map { reader.refer(to: $0, in: target, targetKind, at: node.offset) }
        }
    }
}

extension Schema {
    /// Returns a schema in which new values can only be applied once all nodes support feature level `level`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func requiring(_ level: FeatureLevel, if isNew: @escaping @Sendable (Value) -> Bool) -> Schema {
        Schema(shape, write: write) { node, reader in
            let value = self.read(node, &reader)
            if let value, isNew(value) { reader.requireLevel(level) }
            return value
        }
    }
}

/// A description of the values that a schema accepts, for error messages and the configuration reference.
package indirect enum SchemaShape: Hashable, Sendable {
    /// A scalar, described by a noun phrase with its article, such as `a whole number from 1 to 9`.
    case scalar(String, SchemaScalarKind = .any)
    case array(of: SchemaShape, count: ClosedRange<Int>)
    case dictionary(of: SchemaShape)
    case object([SchemaFieldShape])
    /// A tagged union: an object in which the value of one key selects the other keys.
    case tagged(key: String, alternatives: [String: [SchemaFieldShape]])
    /// A value that can be written either as a shorthand or in its full form.
    case shorthand(SchemaShape, full: SchemaShape)

    /// A noun phrase with its article that describes the accepted values.
    var summary: String {
        switch self {
        case .scalar(let expected, _): expected
        case .array(_, let count): "an array of \(count.lowerBound) to \(count.upperBound) elements"
        case .dictionary, .object, .tagged: "an object"
        case .shorthand(let shorthand, let full): "\(shorthand.summary), or \(full.summary)"
        }
    }

    /// Returns true if the JSON5 value is of the kind that this shape describes: scalar, array or object.
    func accepts(_ content: JSON5Value.Content) -> Bool {
        switch self {
        case .scalar:
            switch content {
            case .null, .boolean, .number, .string: true
            case .array, .object: false
            }
        case .array: if case .array = content { true } else { false }
        case .dictionary, .object, .tagged: if case .object = content { true } else { false }
        case .shorthand(let shorthand, let full): shorthand.accepts(content) || full.accepts(content)
        }
    }
}

/// The machine-readable type of a scalar configuration value, used for the JSON Schema export and the
/// configuration reference.
package enum SchemaScalarKind: Hashable, Sendable {
    case any
    case text
    case boolean
    case integer(ClosedRange<Int>)
    case number(ClosedRange<Int>)
    case keywords([String])
    case name
    case filePath
    case duration(ClosedRange<Nanoseconds>)
    /// A number of bytes, written as a number or as a string with a unit.
    case size(ClosedRange<Int>)
}

/// A description of one key of a configuration object, for error messages and the configuration reference.
package struct SchemaFieldShape: Hashable, Sendable {
    package var key: String
    package var shape: SchemaShape
    package var isRequired: Bool
    /// The other keys of the object whose presence allows this required key to be omitted.
    package var substituteKeys: [String] = []
    /// The default in JSON5 syntax, or nil if there is no default that can be written in a file.
    package var defaultText: String?
    package var parts: PartPermission
    package var documentation: String
    /// An example value in JSON5 syntax.
    package var example: String?
    /// Whether the configuration reference has sections for the keys nested under this key.
    package var documentsNestedKeys = true
}
