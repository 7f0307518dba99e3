import Posix

/// A file and a line, which counts from 1.
package struct SourceLine: CustomStringConvertible {
    package let file: String
    package let number: Int

    package var description: String { "\(printable(file)):\(number)" }
}

/// A problem that keeps a file from being read at all.
package struct SourceError: Error, CustomStringConvertible {
    package let description: String

    init(_ line: SourceLine, _ message: String) { description = "\(line): \(message)" }
}

/// The reason why a directive has no equivalent, with advice. It never quotes a value, which might be a password.
struct Unsupported: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    static let arguments = Unsupported("these arguments are not understood; check them, or translate the line by hand")
    static let match = Unsupported("routes cannot compare in this way; see `match` in docs/traffic/routes.md")
    static let rewrite = Unsupported("only whole segments at the start can be replaced; see docs/traffic/rewriting.md")
    static let placeholder = Unsupported("a variable has no placeholder; see docs/traffic/rewriting.md")
}

/// A directive, block or section of the original, with what became of it.
package final class Directive {
    /// A later case overrides an earlier one, because a directive can apply in several places.
    package enum Outcome: Int, CaseIterable, Sendable {
        case dropped, converted
        /// The behaviour differs, but neither routing nor access does.
        case reported
        /// Somebody has to decide, and the gateway file is invalid until then.
        case unconverted
    }

    package let name: String
    package let line: SourceLine
    package private(set) var outcome: Outcome?
    package private(set) var notes: [String] = []
    /// Whether it has its outcome only because of the block around it.
    package internal(set) var followsItsBlock = false
    /// The children of a converted block need outcomes of their own.
    private(set) var wasConverted = false
    let arguments: [String]
    var children: [Directive] = []
    private lazy var indexesByName = Dictionary(grouping: children.indices) { children[$0].name }
    private lazy var childrenByValue = Dictionary(grouping: children, by: \.value)

    init(_ words: [String], at line: SourceLine) { (name, arguments, self.line) = (words[0], Array(words[1...]), line) }

    convenience init(enclosing directives: [Directive]) {
        self.init([""], at: SourceLine(file: "", number: 0))
        children = directives
    }

    /// The first argument, or an empty string.
    var value: String { arguments.first ?? "" }

    var withDescendants: [Directive] { [self] + children.flatMap(\.withDescendants) }

    /// The arguments of an HAProxy rule without its condition.
    var wordsBeforeCondition: [String] { Array(arguments.prefix { $0 != "if" && $0 != "unless" }) }

    func argument(after keyword: String) -> String? { arguments.drop { $0 != keyword }.dropFirst().first }

    /// Returns the children that have one of the names, in their order.
    func all(_ names: [String]) -> [Directive] {
        guard children.count > 16 else { return children.filter { names.contains($0.name) } }
        return names.flatMap { indexesByName[$0] ?? [] }.sorted().map { children[$0] }
    }
    func all(_ names: String...) -> [Directive] { all(names) }
    func all(_ name: String, withValue value: String) -> [Directive] {
        childrenByValue[value, default: []].filter { $0.name == name }
    }

    func record(_ new: Outcome, _ note: String?) {
        if new.rawValue > outcome?.rawValue ?? -1 { (outcome, notes) = (new, []) }
        if new == outcome, let note, !notes.contains(note), notes.count < 8 { notes.append(note) }
    }

    func drop(_ reason: String) { record(.dropped, reason) }
    func report(_ difference: String) { record(.reported, difference) }
    func fail(_ advice: String) { record(.unconverted, advice) }

    /// Returns this directive after recording that it was converted.
    @discardableResult
    func used() -> Directive {
        record(.converted, nil)
        wasConverted = true
        return self
    }

    /// A timeout affects neither routing nor access, so a malformed one is only reported.
    func duration(unit: String) -> Milliseconds? {
        let duration = try? Milliseconds(used().value, unit: unit)
        if duration == nil { report("this is not a duration, so the gateway's default applies") }
        return duration
    }
}

extension Sequence<Directive> {
    /// Records for each directive that it was converted, or else the reason that `body` throws.
    func converted<Result>(_ body: (Directive) throws -> Result?) -> [Result] {
        compactMap { directive in
            do {
                guard let result = try body(directive) else { return nil }
                directive.used()
                return result
            } catch {
                directive.fail("\(error)")
                return nil
            }
        }
    }
}
