import HTTP
import Posix

/// The requests that pass some tests. One route can describe them.
struct Match: Equatable {
    enum Narrowing {
        case always, never
        case to(Match)
        /// Some requests may pass, but no single route can describe them.
        case inexpressible
    }

    var listeners: Set<String>
    var hosts: [String]?
    var path = PathLiteral("/")
    var pattern: Pattern?
    var methods: Set<String>?
    var fields: [Field: FieldTest] = [:]
    var clients: [IPNetwork]?
    var group: String?

    private var tests: [Test] {
        [
            hosts.map(Test.hosts), .path(path), .listeners(listeners), pattern.map(Test.pathPattern),
            methods.map(Test.methods), clients.map(Test.clients),
        ].compactMap(\.self) + fields.map(Test.field)
    }

    func with(_ path: PathLiteral) -> Match {
        var match = self
        match.path = path
        return match
    }

    /// In doubt, two matches overlap.
    func overlaps(_ other: Match) -> Bool {
        path.intersection(other.path) != nil
            && !other.tests.contains { if case .never = narrowed(by: $0) { true } else { false } }
    }

    /// In doubt, one match does not cover another.
    func covers(_ other: Match) -> Bool {
        tests.allSatisfy { if case .always = other.narrowed(by: $0) { true } else { false } }
    }

    static func host(_ wide: String, covers narrow: String) -> Bool {
        wide == narrow || wide.utf8.first == UInt8(ascii: "*") && narrow.hasSuffix(wide.dropFirst())
    }

    func narrowed(by test: Test) -> Narrowing {
        var result = self
        switch test {
        case .listeners(let names): result.listeners.formIntersection(names)
        case .hosts(let names): result.hosts = Self.intersection(hosts, names, Self.host)
        case .methods(let names): result.methods = methods?.intersection(names) ?? names
        case .clients(let networks): result.clients = Self.intersection(clients, networks) { $0.contains($1) }
        case .group(let name):
            guard group ?? name == name else { return .inexpressible }
            result.group = name
        case .field(let field, let test):
            guard let narrowing = result.require(test, of: field) else { break }
            return narrowing
        case .path(let literal):
            guard let common = path.intersection(literal) else { return .never }
            result.path = common
            if common != path, let pattern, let narrowing = result.require(pattern) { return narrowing }
        case .pathPattern(let pattern):
            if self.pattern.map(pattern.includes) != true, let narrowing = result.require(pattern) { return narrowing }
        }
        let isEmpty = [
            result.listeners.isEmpty, result.hosts?.isEmpty, result.methods?.isEmpty, result.clients?.isEmpty,
        ]
        return isEmpty.contains(true) ? .never : result == self ? .always : .to(result)
    }

    /// Returns nil after adding the test.
    private mutating func require(_ new: Pattern) -> Narrowing? {
        let isComparable = new.ignoresCase || !path.ignoresCase
        if isComparable, path.isExact {
            pattern = nil
            return new.automaton.matches(path.text) ? nil : .never
        }
        if isComparable, new.automaton.example(startingWith: path.text) == nil { return .never }
        // The route's only expression is then taken, so nothing could exclude the bare path.
        if pattern?.includes(new) == false || path.bare.map({ new.automaton.matches($0.text) }) == true {
            return .inexpressible
        }
        pattern = new
        return nil
    }

    private mutating func require(_ new: FieldTest, of field: Field) -> Narrowing? {
        switch (fields[field] ?? .present, new) {
        case (.present, _): fields[field] = new
        case (_, .present), (new, _): break
        case (.equal, .equal): return .never
        case (.equal(let text), .pattern(let pattern)), (.pattern(let pattern), .equal(let text)):
            guard pattern.automaton.matches(text) else { return .never }
            fields[field] = .equal(text)
        case (.equal, _), (.secret, _), (.pattern, _): return .inexpressible
        }
        return nil
    }

    /// Of two hosts or networks, either one covers the other, or they have nothing in common.
    private static func intersection<Element: Hashable>(
        _ own: [Element]?, _ other: [Element], _ covers: (Element, Element) -> Bool
    ) -> [Element] {
        var seen: Set<Element> = []
        let common = own?.flatMap { own in other.contains { covers($0, own) } ? [own] : other.filter { covers(own, $0) }
        }
        return (common ?? other).filter { seen.insert($0).inserted }
    }
}
