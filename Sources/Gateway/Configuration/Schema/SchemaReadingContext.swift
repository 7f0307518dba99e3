import HTTP
import Model
import Posix

/// The context in which schemas read a configuration file. It tracks the current key path and collects problems.
struct SchemaReadingContext {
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
        let targetKind: String
    }

    private struct PendingProblem {
        var severity: RuleSeverity = .invalid
        let offset: Int
        let path: String
        let message: String
        /// Produces the hint lazily, because searching for similar names is too slow for problems that are never shown.
        let hint: () -> String
    }

    /// The maximum number of configuration problems to show. A longer list would not help the user.
    static let maximumProblems = 100
    /// The maximum number of configuration problems to store. Further problems are only counted.
    private static let maximumCollected = 10_000

    private let source: ConfigurationSourceText
    private var path: [PathComponent] = []
    private var pendingProblems: [PendingProblem] = []
    private var uncollectedCount = 0
    /// The warnings by source offset, so that a value that many routes inherit gets only one.
    private var warningsByOffset: [Int: ConfigurationProblem] = [:]
    private(set) var unsafeSettings: [UnsafeSetting] = []
    private var references: [Reference] = []
    /// The source offset of each value that must be unique, such as an upstream's name. It is indexed by key path, such
    /// as `upstreams[].name`, and then by the value's text.
    private var definitions: [String: [String: Int]] = [:]
    private var arrays: Set<String> = []
    /// The highest feature level that nodes must support for the configuration read so far, and the key that requires
    /// it.
    private(set) var levelRequirement: FeatureLevelRequirement?

    var routes = RouteReadingState()
    /// This is nil unless the file is a part.
    var part: PartReadingState?
    var secretReferences: [SecretReference] = []

    init(source: ConfigurationSourceText) { self.source = source }

    mutating func inside<Result>(key: String, _ body: (inout SchemaReadingContext) -> Result) -> Result {
        path.append(.key(key))
        defer { path.removeLast() }
        return body(&self)
    }

    mutating func inside<Result>(index: Int, _ body: (inout SchemaReadingContext) -> Result) -> Result {
        path.append(.index(index))
        defer { path.removeLast() }
        return body(&self)
    }

    /// Records that the array at the current key path, such as `upstreams`, exists, so that references to the names in
    /// it get checked. Only top-level arrays are recorded.
    mutating func enterArray() {
        if path.count == 1 { arrays.insert(text(of: path)) }
    }

    /// The current key path without its innermost array index, such as `upstreams[].name`. Values that must differ from
    /// each other have the same scope.
    private var uniquenessScope: String {
        let last = path.lastIndex { component in
            switch component {
            case .index: true
            case .key: false
            }
        }
        guard let last else { return text(of: path) }
        return "\(text(of: path[..<last]))[]\(text(of: path[(last + 1)...], isAtRoot: false))"
    }

    private func text(of components: some Sequence<PathComponent>, isAtRoot: Bool = true) -> String {
        var text = ""
        for component in components {
            switch component {
            case .index(let index): text += "[\(index)]"
            case .key(let key): text += (isAtRoot && text.isEmpty ? "" : ".") + (isPlain(key) ? key : quoted(key))
            }
        }
        return text
    }

    private func isPlain(_ key: String) -> Bool {
        !key.isEmpty && key.utf8.count <= 64
            && key.utf8.allSatisfy { 0x61...0x7a ~= $0 || 0x41...0x5a ~= $0 || $0 == 0x5f || 0x30...0x39 ~= $0 }
    }

    mutating func report(
        as severity: RuleSeverity = .invalid, at offset: Int, _ message: String,
        _ hint: @escaping @autoclosure () -> String
    ) {
        guard severity == .unsafeSetting else {
            return collect(
                PendingProblem(severity: severity, offset: offset, path: currentPath, message: message, hint: hint))
        }
        unsafeSettings.append(
            UnsafeSetting(source: source, offset: offset, path: currentPath, message: message, hint: hint()))
    }

    /// Records how many routes use the value at a key path, in case that is unsafe.
    mutating func countUses(ofSettingAt path: String, _ count: () -> Int) {
        for index in unsafeSettings.indices where unsafeSettings[index].path == path {
            unsafeSettings[index].uses += count()
        }
    }

    /// Reports an invalid value. If the value is another gateway's syntax, a hint that translates it replaces `hint`.
    mutating func reject(_ node: JSON5Value, _ message: String, _ hint: String) {
        let keys = path.compactMap { if case .key(let key) = $0 { key } else { nil } }
        report(at: node.offset, message, ForeignValueHints.hint(for: node, at: keys) ?? hint)
    }

    /// Records a warning about a value that is valid but probably unintended.
    mutating func warn(at offset: Int, _ message: String, _ hint: String) {
        guard warningsByOffset[offset] == nil, warningsByOffset.count < Self.maximumProblems else { return }
        warningsByOffset[offset] = source.problem(at: offset, path: displayPath(of: path), message: message, hint: hint)
    }

    mutating func warnOfLockOut(at offset: Int, _ message: String, _ hint: String) {
        guard warningsByOffset[offset] == nil else { return }
        warn(at: offset, message, hint)
        warningsByOffset[offset]?.isLockOut = true
    }

    var warnings: [ConfigurationProblem] { warningsByOffset.values.sorted(by: ConfigurationProblem.isBefore) }

    /// Records that the value at the current key path can only be applied once all nodes support feature level `level`.
    mutating func requireLevel(_ level: FeatureLevel) {
        if levelRequirement.map({ $0.level < level }) ?? true {
            levelRequirement = FeatureLevelRequirement(level: level, feature: displayPath(of: path))
        }
    }

    var currentPath: String { displayPath(of: path) }

    /// The start of a current key path such as `routes[2].mirror.upstream`.
    var elementKey: (list: String, index: Int, key: String)? {
        guard path.count >= 3, case (.key(let list), .index(let index), .key(let key)) = (path[0], path[1], path[2])
        else { return nil }
        return (list, index, key)
    }

    private func displayPath(of path: [PathComponent]) -> String { path.isEmpty ? "file" : text(of: path) }

    private mutating func collect(_ problem: PendingProblem) {
        if pendingProblems.count < SchemaReadingContext.maximumCollected {
            pendingProblems.append(problem)
        } else {
            uncollectedCount += 1
        }
    }

    func line(at offset: Int) -> Int { source.line(at: offset) }

    /// Returns the source bytes of a value, exactly as written in the file.
    func literal(of node: JSON5Value) -> ArraySlice<UInt8> { source.bytes(in: node.offset..<node.end) }

    /// Records a value that must be unique among its siblings, and returns whether it is. A duplicate is reported.
    mutating func define(_ value: String, at offset: Int) -> Bool {
        let uniquenessScope = uniquenessScope
        if let first = definitions[uniquenessScope]?[value] {
            let line = line(at: first)
            report(at: offset, "\(quoted(value)) is listed twice", "the first is on line \(line)")
            return false
        }
        definitions[uniquenessScope, default: [:]][value] = offset
        return true
    }

    /// Records that `value` must be defined at `target`, a key path into a top-level array such as `upstreams[].name`.
    ///
    /// - Returns: The name in the whole configuration, which differs for what a part defines.
    @discardableResult
    mutating func refer(to value: String, in target: String, _ targetKind: String, at offset: Int) -> String {
        if let part { return resolve(value, in: target, targetKind, at: offset, part) }
        references.append(
            Reference(offset: offset, path: text(of: path), value: value, target: target, targetKind: targetKind))
        return value
    }

    private mutating func resolveReferences() {
        for reference in references {
            guard let array = reference.target.firstRange(of: "[]").map({ reference.target[..<$0.lowerBound] }),
                arrays.contains(String(array))
            else { continue }
            let known = definitions[reference.target] ?? [:]
            if known[reference.value] != nil { continue }
            let message = "there is no \(reference.targetKind) \(quoted(reference.value))"
            collect(
                PendingProblem(offset: reference.offset, path: reference.path, message: message) {
                    SchemaReadingContext.suggestion(for: reference.value, among: known.keys.sorted(), else: "define it")
                })
        }
        references = []
    }

    /// Returns a hint for an unknown name: the closest known name, a list of the known names, or `fallback`.
    static func suggestion(for name: String, among known: [String], else fallback: String) -> String {
        if let closest = SpellingCorrector.closest(to: name, among: known) { return "did you mean \(quoted(closest))?" }
        guard let last = known.last else { return fallback }
        if known.count == 1 { return "use \(quoted(last))" }
        if known.count > 20 { return fallback }
        return "use one of \(known.map(quoted).joined(separator: ", "))"
    }

    /// Returns the configuration's problems in file order.
    consuming func finish() -> (errors: [ConfigurationProblem], errorsUnlessStored: [ConfigurationProblem]) {
        resolveReferences()
        return (problems(of: .invalid), problems(of: .invalidUnlessStored))
    }

    private func problems(of severity: RuleSeverity) -> [ConfigurationProblem] {
        let uncollectedCount: Int = severity == .invalid ? uncollectedCount : 0
        let sorted = pendingProblems.filter { $0.severity == severity }.enumerated().sorted {
            ($0.element.offset, $0.offset) < ($1.element.offset, $1.offset)
        }
        var problems = sorted.prefix(SchemaReadingContext.maximumProblems).map { _, pending in
            source.problem(at: pending.offset, path: pending.path, message: pending.message, hint: pending.hint())
        }
        if let next = sorted.dropFirst(SchemaReadingContext.maximumProblems).first?.element {
            let rest = sorted.count - problems.count + uncollectedCount
            problems.append(
                source.problem(
                    at: next.offset, path: "file", message: "\(rest) more problems from here on",
                    hint: "fix the earlier ones first"))
        }
        return problems
    }
}
