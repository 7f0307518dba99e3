import Posix

/// The context in which schemas read a configuration file. It tracks the current key path and collects problems.
struct SchemaReader {
    private enum PathComponent {
        case key(String)
        case index(Int)
    }

    /// A use of a name that must be defined elsewhere in the configuration file.
    private struct Reference {
        let offset: Int
        let path: String
        let value: String
        let target: String
        let what: String
    }

    private struct PendingProblem {
        /// The feature level that introduced the violated rule.
        var level = FeatureLevel.released
        let offset: Int
        let path: String
        let wrong: String
        /// Produces the hint lazily, because searching for similar names is too slow for problems that are never shown.
        let right: () -> String
    }

    /// The maximum number of problems to show. A longer list would not help the user.
    private static let maximumProblems = 100
    /// The maximum number of problems to store. Further problems are only counted.
    private static let maximumFound = 10_000

    private let source: SourceText
    private var path: [PathComponent] = []
    private var found: [PendingProblem] = []
    private var uncollected = 0
    private var references: [Reference] = []
    /// The source offset of each `distinct` value, indexed by its uniqueness scope and then by its text.
    private var definitions: [String: [String: Int]] = [:]
    private var arrays: Set<String> = []
    /// The highest feature level that the file requires so far, and the key that requires it.
    private(set) var need: FeatureLevelRequirement?

    init(source: SourceText) { self.source = source }

    mutating func inside<Result>(key: String, _ body: (inout SchemaReader) -> Result) -> Result {
        path.append(.key(key))
        defer { path.removeLast() }
        return body(&self)
    }

    mutating func inside<Result>(index: Int, _ body: (inout SchemaReader) -> Result) -> Result {
        path.append(.index(index))
        defer { path.removeLast() }
        return body(&self)
    }

    /// Records the array at the current path as a target for references. Only top-level arrays can be targets.
    mutating func enterArray() {
        if path.count == 1 { arrays.insert(text(of: path)) }
    }

    /// The current key path without its innermost array index, such as `upstreams[].name`. Values that must differ from
    /// each other have the same scope.
    private var place: String {
        let last = path.lastIndex { step in
            switch step {
            case .index: true
            case .key: false
            }
        }
        guard let last else { return text(of: path) }
        return "\(text(of: path[..<last]))[]\(text(of: path[(last + 1)...], isBeginning: false))"
    }

    private func text(of steps: some Sequence<PathComponent>, isBeginning: Bool = true) -> String {
        var text = ""
        for step in steps {
            switch step {
            case .index(let index): text += "[\(index)]"
            case .key(let key): text += (isBeginning && text.isEmpty ? "" : ".") + (isPlain(key) ? key : quoted(key))
            }
        }
        return text
    }

    private func isPlain(_ key: String) -> Bool {
        !key.isEmpty && key.utf8.count <= 64
            && key.utf8.allSatisfy { 0x61...0x7a ~= $0 || 0x41...0x5a ~= $0 || $0 == 0x5f || 0x30...0x39 ~= $0 }
    }

    mutating func report(
        since level: FeatureLevel = .released, at offset: Int, _ wrong: String,
        _ right: @escaping @autoclosure () -> String
    ) {
        collect(PendingProblem(level: level, offset: offset, path: place(of: path), wrong: wrong, right: right))
    }

    /// Records that the value at the current key path requires the feature level.
    mutating func need(_ level: FeatureLevel) {
        if need.map({ $0.level < level }) ?? true { need = FeatureLevelRequirement(level: level, what: place(of: path)) }
    }

    private func place(of path: [PathComponent]) -> String { path.isEmpty ? "file" : text(of: path) }

    private mutating func collect(_ problem: PendingProblem) {
        if found.count < SchemaReader.maximumFound { found.append(problem) } else { uncollected += 1 }
    }

    func line(at offset: Int) -> Int { source.line(at: offset) }

    /// Returns the source bytes of a value, exactly as written in the file.
    func literal(of node: JSON5Value) -> ArraySlice<UInt8> { source.bytes[node.offset..<node.end] }

    /// Records a value that must be unique among its siblings, and reports it if it is a duplicate.
    mutating func define(_ value: String, at offset: Int) {
        let place = place
        if let first = definitions[place]?[value] {
            let line = line(at: first)
            report(at: offset, "\(quoted(value)) is listed twice", "the first is on line \(line)")
        } else {
            definitions[place, default: [:]][value] = offset
        }
    }

    /// Records that `value` must be defined at `target`, a key path into a top-level array such as `upstreams[].name`.
    mutating func refer(to value: String, in target: String, _ what: String, at offset: Int) {
        references.append(Reference(offset: offset, path: text(of: path), value: value, target: target, what: what))
    }

    private mutating func resolveReferences() {
        for reference in references {
            guard let array = reference.target.firstRange(of: "[]").map({ reference.target[..<$0.lowerBound] }),
                arrays.contains(String(array))
            else { continue }
            let known = definitions[reference.target] ?? [:]
            if known[reference.value] != nil { continue }
            let wrong = "there is no \(reference.what) \(quoted(reference.value))"
            collect(
                PendingProblem(offset: reference.offset, path: reference.path, wrong: wrong) {
                    SchemaReader.advice(for: reference.value, among: known.keys.sorted(), else: "define it")
                })
        }
        references = []
    }

    /// Returns a hint for an unknown name: the closest known name, a list of the known names, or `fallback`.
    static func advice(for word: String, among known: [String], else fallback: String) -> String {
        if let closest = SpellingCorrector.closest(to: word, among: known) { return "did you mean \(quoted(closest))?" }
        guard let last = known.last else { return fallback }
        if known.count == 1 { return "use \(quoted(last))" }
        if known.count > 20 { return fallback }
        return "use one of \(known.map(quoted).joined(separator: ", "))"
    }

    /// Returns all problems in file order, split into those that every version rejects and those that violate rules of
    /// later feature levels.
    consuming func finish() -> (refusals: [ConfigurationProblem], laterRefusals: [ConfigurationProblem]) {
        resolveReferences()
        return (problems { $0.level == .released }, problems { $0.level > .released })
    }

    private func problems(where belongs: (PendingProblem) -> Bool) -> [ConfigurationProblem] {
        let uncollected = belongs(PendingProblem(offset: 0, path: "", wrong: "", right: { "" })) ? uncollected : 0
        let sorted = found.filter(belongs).enumerated().sorted {
            ($0.element.offset, $0.offset) < ($1.element.offset, $1.offset)
        }
        var problems = sorted.prefix(SchemaReader.maximumProblems).map { _, one in
            source.problem(at: one.offset, path: one.path, wrong: one.wrong, right: one.right())
        }
        if let next = sorted.dropFirst(SchemaReader.maximumProblems).first?.element {
            let rest = sorted.count - problems.count + uncollected
            problems.append(
                source.problem(
                    at: next.offset, path: "file", wrong: "\(rest) more problems from here on",
                    right: "fix the earlier ones first"))
        }
        return problems
    }
}
