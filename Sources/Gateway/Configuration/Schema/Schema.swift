import Posix

/// How one kind of value is written in a configuration file: reads it, checks it and describes it.
///
/// A schema never stops at the first problem: it reports to the reader and goes on, and gives nil at the end.
///
/// Generic builders turn specialization off, because their copies would make up a tenth of the module's code.
package struct Schema<Value: Sendable>: Sendable {
    package let shape: SchemaShape
    let read: @Sendable (JSON5Value, inout SchemaReader) -> Value?
    /// A value as it would be written, to document defaults.
    let write: @Sendable (Value) -> String

    init(
        _ shape: SchemaShape, write: @escaping @Sendable (Value) -> String = { "\($0)" },
        read: @escaping @Sendable (JSON5Value, inout SchemaReader) -> Value?
    ) {
        self.shape = shape
        self.read = read
        self.write = write
    }

    /// Reads a whole new file of this schema, or throws everything that is wrong with it.
    package func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> Value {
        try reading(bytes, file: file, of: .new).value
    }

    /// The same with what goes beyond the value.
    package func reading(
        _ bytes: [UInt8], file: String, of age: ConfigurationReading<Value>.Age
    ) throws(ConfigurationProblems) -> ConfigurationReading<Value> {
        let source = SourceText(file: file, bytes: bytes)
        let root: JSON5Value
        do throws(JSON5SyntaxError) {
            root = try JSON5Parser.parse(bytes)
        } catch {
            throw ConfigurationProblems(problems: [
                source.problem(at: error.offset, path: "syntax", wrong: error.wrong, right: error.right)
            ])
        }
        var reader = SchemaReader(source: source)
        let value = read(root, &reader)
        let need = reader.need
        let (refusals, laterRefusals) = reader.finish()
        let problems = age == .new ? (refusals + laterRefusals).sorted(by: ConfigurationProblem.isBefore) : refusals
        guard let value, problems.isEmpty else { throw ConfigurationProblems(problems: problems) }
        return ConfigurationReading(value: value, warnings: age == .new ? [] : laterRefusals, need: need)
    }

    /// The same, converted.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func map<Result: Sendable>(
        write: @escaping @Sendable (Result) -> String = { "\($0)" }, _ convert: @escaping @Sendable (Value) -> Result
    ) -> Schema<Result> {
        Schema<Result>(shape, write: write) { node, reader in self.read(node, &reader).map(convert) }
    }

    /// The same of what `change` makes of the text's values.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func prepared(_ change: @escaping @Sendable (JSON5Value, inout SchemaReader) -> JSON5Value) -> Schema {
        Schema(shape, write: write) { node, reader in read(change(node, &reader), &reader) }
    }

    /// The same, with a further rule about the whole value. A broken one is reported at the value of `key`, if given.
    ///
    /// A rule that came with a later level does not stop text that is stored already: an earlier program accepted it, and it
    /// has to be served.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func rule(
        since level: FeatureLevel = .released, at key: String? = nil, _ holds: @escaping @Sendable (Value) -> Bool,
        wrong: String, right: String
    ) -> Schema {
        Schema(shape, write: write) { node, reader in
            guard let value = self.read(node, &reader) else { return nil }
            if holds(value) { return value }
            let offset = key.flatMap { node.member($0)?.value.offset } ?? node.offset
            func report(_ reader: inout SchemaReader) { reader.report(since: level, at: offset, wrong, right) }
            if let key { reader.inside(key: key, report) } else { report(&reader) }
            return level == .released ? nil : value
        }
    }

    /// The same, but no two of the nearest array's elements may agree in it.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func distinct(by text: @escaping @Sendable (Value) -> String = { "\($0)" }) -> Schema {
        Schema(shape, write: write) { node, reader in
            let value = self.read(node, &reader)
            if let value { reader.define(text(value), at: node.offset) }
            return value
        }
    }

    /// The same, but it must be a value that is `distinct` at `place`, such as `upstreams[].name`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func reference(to place: String, _ what: String) -> Schema {
        Schema(shape, write: write) { node, reader in
            let value = self.read(node, &reader)
            if let value { reader.refer(to: "\(value)", in: place, what, at: node.offset) }
            return value
        }
    }
}

extension Schema where Value == Int {
    /// The same, but numbers above `limit` are known to programs of this level only.
    func needing(_ level: FeatureLevel, above limit: Int) -> Schema {
        Schema(shape, write: write) { node, reader in
            let number = self.read(node, &reader)
            if let number, number > limit { reader.need(level) }
            return number
        }
    }
}

/// What a schema accepts, for messages and for the reference documentation.
package indirect enum SchemaShape: Hashable, Sendable {
    /// A noun with its article, as `a whole number from 1 to 9`.
    case scalar(String, ScalarKind = .any)
    case array(of: SchemaShape, count: ClosedRange<Int>)
    case dictionary(of: SchemaShape)
    case object([FieldShape])
    /// Objects of which one key's value says what the other keys are.
    case tagged(key: String, alternatives: [String: [FieldShape]])
    /// Either a shorter form, or the whole one.
    case short(SchemaShape, whole: SchemaShape)

    /// A noun with its article.
    var summary: String {
        switch self {
        case .scalar(let noun, _): noun
        case .array(_, let count): "an array of \(count.lowerBound) to \(count.upperBound) elements"
        case .dictionary, .object, .tagged: "an object"
        case .short(let short, let whole): "\(short.summary), or \(whole.summary)"
        }
    }

    /// Whether a value is of the kind that it describes.
    func takes(_ content: JSON5Value.Content) -> Bool {
        switch self {
        case .scalar:
            switch content {
            case .null, .boolean, .number, .string: true
            case .array, .object: false
            }
        case .array: if case .array = content { true } else { false }
        case .dictionary, .object, .tagged: if case .object = content { true } else { false }
        case .short(let short, let whole): short.takes(content) || whole.takes(content)
        }
    }
}

/// What programs can know of a scalar beside its noun.
package enum ScalarKind: Hashable, Sendable {
    case any
    case text
    case boolean
    case integer(ClosedRange<Int>)
    case words([String])
}

/// One key of an object.
package struct FieldShape: Hashable, Sendable {
    package var key: String
    package var shape: SchemaShape
    package var isRequired: Bool
    /// As it would be written; nil when leaving the key out means something that can not be written.
    package var defaultText: String?
    package var documentation: String
    /// A value as it could be written.
    package var example: String?
    /// Whether the reference explains the keys of its value here.
    package var hasSections = true
}
