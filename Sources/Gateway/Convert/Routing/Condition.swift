import HTTP
import Posix

/// The condition of a rule in the original. Unlike a route's, it can have negations and alternatives.
indirect enum Condition {
    case test(Test)
    case not(Condition)
    case all([Condition])
    case any([Condition])

    static var always: Condition { .all([]) }

    /// The lists of a route are limited, so longer ones become alternatives.
    static func hosts(_ hosts: [String]) -> Condition { .any(hosts.chunks(of: 100).map { .test(.hosts(Array($0))) }) }

    static func clients(_ networks: [IPNetwork]) -> Condition {
        .any(networks.flatMap(\.acceptedForm).chunks(of: AccessList.maxNetworks).map { .test(.clients(Array($0))) })
    }

    static func path(_ text: String, isExact: Bool = false, ignoresCase: Bool = false) -> Condition {
        .test(.path(PathLiteral(text, isExact: isExact, ignoresCase: ignoresCase)))
    }

    static func pathMatching(_ expression: StaticString) -> Condition {
        guard let condition = try? SearchExpression("\(expression)").pathCondition() else {
            preconditionFailure("the converter's own expressions are valid")
        }
        return condition
    }

    static var hostHasPort: Condition {
        guard let patterns = try? SearchExpression(":[0-9]+$").patterns() else {
            preconditionFailure("the converter's own expressions are valid")
        }
        return .any(patterns.map { .test(.field(Field(kind: .headers, name: "host"), .pattern($0))) })
    }

    /// A route for GET also takes HEAD, so HEAD has to be excluded first if it is not meant.
    static func methods(_ methods: Set<String>) -> Condition {
        guard methods.contains("GET"), !methods.contains("HEAD") else { return .test(.methods(methods)) }
        return .all([.not(.test(.methods(["HEAD"]))), .test(.methods(methods.union(["HEAD"])))])
    }

    var tests: [Test] { tests(toBe: true) + tests(toBe: false) }

    /// The tests whose passing helps the condition to have this value.
    func tests(toBe value: Bool) -> [Test] {
        switch self {
        case .test(let test): value ? [test] : []
        case .not(let inner): inner.tests(toBe: !value)
        case .all(let parts), .any(let parts): parts.flatMap { $0.tests(toBe: value) }
        }
    }
}

/// A property of requests that a route can require.
enum Test: Hashable {
    case listeners(Set<String>)
    /// Names, or wildcards such as `*.example.org`.
    case hosts([String])
    case path(PathLiteral)
    case pathPattern(Pattern)
    case methods(Set<String>)
    case field(Field, FieldTest)
    case clients([IPNetwork])
    /// The client has the password of a consumer in this group.
    case group(String)

    var isAboutListeners: Bool { if case .listeners = self { true } else { false } }

    /// Clients and passwords are tested last, because they can then become `allow` and `auth` of a route.
    var rank: Int {
        switch self {
        case .listeners: 0
        case .hosts: 1
        case .path, .pathPattern, .methods, .field: 2
        case .clients: 3
        case .group: 4
        }
    }
}

struct Field: Hashable {
    enum Kind: String { case headers, query, cookies }

    let kind: Kind
    let name: String
}

enum FieldTest: Hashable {
    case present
    case equal(String)
    case secret(name: String)
    case pattern(Pattern)
}

/// A percent-encoded path, or the start of one, which need not end with a segment.
struct PathLiteral: Hashable {
    struct Character: Hashable {
        let byte: UInt8
        let ignoresCase: Bool

        var isLetter: Bool { UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte | 0x20 }
    }

    private(set) var characters: [Character]
    private(set) var isExact: Bool

    init(_ text: String, isExact: Bool = false, ignoresCase: Bool = false) {
        characters = text.utf8.map {
            Character(byte: $0, ignoresCase: ignoresCase && Character(byte: $0, ignoresCase: false).isLetter)
        }
        self.isExact = isExact
    }

    static func encoding(_ text: String) -> String { text.utf8.map(encoding).joined() }

    static func encoding(_ byte: UInt8) -> String {
        let isPlain = byte.isASCIILetterOrDigit || "/-._~!$&'()*+,;=:@".utf8.contains(byte)
        return isPlain ? String(word: [byte]) : "%\(byte < 16 ? "0" : "")\(String(byte, radix: 16, uppercase: true))"
    }

    var text: String { String(word: characters.map(\.byte)) }
    var ignoresCase: Bool { characters.contains(where: \.ignoresCase) }

    /// For a prefix such as `/api/`, the path `/api`, which a route for that prefix would take too.
    var bare: PathLiteral? {
        guard !isExact, characters.count > 1, characters.last?.byte == .slash else { return nil }
        var bare = self
        (bare.characters, bare.isExact) = (characters.dropLast(), true)
        return bare
    }

    /// This literal, widened so that it includes `bare`.
    var widened: PathLiteral {
        var widened = bare ?? self
        widened.isExact = isExact
        return widened
    }

    func intersection(_ other: PathLiteral) -> PathLiteral? {
        let difference = characters.count - other.characters.count
        guard !(isExact && difference < 0), !(other.isExact && difference > 0) else { return nil }
        var result = self
        for (index, (own, others)) in zip(characters, other.characters).enumerated() {
            let fold: UInt8 = own.ignoresCase || others.ignoresCase ? 0x20 : 0
            guard own.byte | fold == others.byte | fold else { return nil }
            if own.ignoresCase, !others.ignoresCase { result.characters[index] = others }
        }
        result.characters += other.characters.dropFirst(characters.count)
        result.isExact = isExact || other.isExact
        return result
    }
}
