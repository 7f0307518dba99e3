import HTTP
import Posix

/// A value of the gateway file.
indirect enum Setting: Hashable, Sendable {
    case text(String)
    case number(Int)
    case flag(Bool)
    case secret(name: String)
    /// The text of a file, which `config apply` reads.
    case file(path: String)
    case list([Setting])
    case object(Members)
    /// An element of a list, with a comment at the end of its line, or a member with a comment above it.
    case commented(Setting, String)

    static func texts(_ texts: [String]) -> Setting? { texts.isEmpty ? nil : .list(texts.map(Setting.text)) }

    /// The strings in the value, at any depth.
    var allTexts: [String] {
        switch self {
        case .text(let text): [text]
        case .number, .flag, .secret, .file: []
        case .list(let elements): elements.flatMap(\.allTexts)
        case .object(let members): members.pairs.flatMap(\.value.allTexts)
        case .commented(let value, _): value.allTexts
        }
    }

    /// The value as JSON5 that starts in `column`, and whose further lines have `indent`.
    func written(column: Int = 0, indent: String = "") -> String {
        let (line, inner) = (oneLine, indent + "  ")
        if let line, column + line.utf8.count <= 118 { return line }
        switch self {
        case .text, .number, .flag, .secret, .file: return line ?? ""
        case .commented(let value, _): return value.written(column: column, indent: indent)
        case .list(let elements):
            let lines = elements.map { element in
                let comment =
                    if case .commented(_, let comment) = element { "  // \(Self.comment(comment))" } else { "" }
                return "\(inner)\(element.written(column: inner.count, indent: inner)),\(comment)\n"
            }
            return "[\n\(lines.joined())\(indent)]"
        case .object(let members):
            // Short members share a line.
            var lines: [String] = []
            for (name, value) in members.pairs {
                let key = Self.key(name)
                var text = "\(key): \(value.written(column: inner.count + key.count + 2, indent: inner)),"
                if case .commented(_, let comment) = value { text = "// \(Self.comment(comment))\n\(inner)\(text)" }
                let fits =
                    lines.last.map { !$0.utf8.contains(.lineFeed) && $0.utf8.count + text.utf8.count < 119 } == true
                if fits, !text.utf8.contains(.lineFeed) {
                    lines[lines.count - 1] += " " + text
                } else {
                    lines.append(inner + text)
                }
            }
            return "{\n\(lines.joined(separator: "\n"))\n\(indent)}"
        }
    }

    private var oneLine: String? {
        switch self {
        case .text(let text): return Self.literal(text)
        case .number(let number): return "\(number)"
        case .flag(let flag): return "\(flag)"
        case .secret(let name): return "\"${secret:\(name)}\""
        case .file(let path): return "\"${file:\(path)}\""
        case .commented: return nil
        case .list(let elements):
            let texts = elements.compactMap(\.oneLine)
            return texts.count < elements.count ? nil : "[\(texts.joined(separator: ", "))]"
        case .object(let members):
            let texts = members.pairs.compactMap { name, value in value.oneLine.map { "\(Self.key(name)): \($0)" } }
            return texts.count < members.pairs.count
                ? nil : texts.isEmpty ? "{}" : "{ \(texts.joined(separator: ", ")) }"
        }
    }

    /// Text from the original must not be able to end its comment.
    static func comment(_ text: String) -> String {
        String(word: text.utf8.map { 0x20..<0x7f ~= $0 ? $0 : UInt8(ascii: "?") })
    }

    private static func key(_ name: String) -> String {
        name.first?.isLetter == true && name.utf8.allSatisfy(\.isASCIILetterOrDigit)
            ? name : literal(name)
    }

    /// `${` is escaped too, because it would name an environment variable or a secret.
    private static func literal(_ text: String) -> String {
        if text.utf8.allSatisfy({ 0x25..<0x5c ~= $0 || 0x5f..<0x7b ~= $0 }) { return "\"\(text)\"" }
        var literal = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": literal += "\\\(scalar)"
            case "\n": literal += "\\n"
            case "\r": literal += "\\r"
            case "{" where literal.utf8.last == UInt8(ascii: "$"): literal += "\\{"
            case "\0"..<" ", "\u{7f}"..."\u{9f}", "\u{2028}", "\u{2029}":
                literal += "\\u" + String(0x10000 + scalar.value, radix: 16).dropFirst()
            default: literal.unicodeScalars.append(scalar)
            }
        }
        return literal + "\""
    }
}

extension Setting: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByDictionaryLiteral
{
    init(stringLiteral text: String) { self = .text(text) }
    init(integerLiteral number: Int) { self = .number(number) }
    init(booleanLiteral flag: Bool) { self = .flag(flag) }
    init(dictionaryLiteral pairs: (String, Setting?)...) { self = .object(Members(pairs)) }
}

/// The members of an object, in the order in which they are written.
struct Members: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    private var names: [String] = []
    private var values: [Setting] = []

    /// Members without a value are left out.
    init(_ pairs: [(String, Setting?)] = []) {
        for case (let name, let value?) in pairs { (names, values) = (names + [name], values + [value]) }
    }

    init(dictionaryLiteral pairs: (String, Setting?)...) { self.init(pairs) }

    var pairs: [(name: String, value: Setting)] { Array(zip(names, values)) }
    var unlessEmpty: Setting? { names.isEmpty ? nil : .object(self) }

    subscript(name: String) -> Setting? {
        get { names.firstIndex(of: name).map { values[$0] } }
        set {
            switch (names.firstIndex(of: name), newValue) {
            case (let index?, let value?): values[index] = value
            case (let index?, nil): _ = (names.remove(at: index), values.remove(at: index))
            case (nil, let value?): (names, values) = (names + [name], values + [value])
            case (nil, nil): break
            }
        }
    }

    subscript(outer: String, inner: String) -> Setting? {
        get { if case .object(let members) = self[outer] { members[inner] } else { nil } }
        set {
            var members = if case .object(let members) = self[outer] { members } else { Members() }
            members[inner] = newValue
            self[outer] = members.unlessEmpty
        }
    }

    /// Accesses a member of nested objects, whose names are joined by dots.
    subscript(path path: String) -> Setting? {
        get {
            guard let (outer, rest) = Self.split(path) else { return self[path] }
            return object(outer)?[path: rest]
        }
        set {
            guard let (outer, rest) = Self.split(path) else {
                self[path] = newValue
                return
            }
            var members = object(outer) ?? Members()
            members[path: rest] = newValue
            self[outer] = members.unlessEmpty
        }
    }

    /// A short form, such as `buffering: false`, lacks none of the keys of its long form.
    func lacks(path: String) -> Bool {
        guard let (outer, rest) = Self.split(path) else { return self[path] == nil }
        return self[outer] == nil || object(outer)?.lacks(path: rest) == true
    }

    func object(_ name: String) -> Members? {
        guard case .object(let members) = self[name] else { return nil }
        return members
    }

    private static func split(_ path: String) -> (outer: String, rest: String)? {
        guard let dot = path.firstIndex(of: ".") else { return nil }
        return (String(path[..<dot]), String(path[dot...].dropFirst()))
    }

    /// Objects with the same name are merged too.
    static func += (members: inout Members, other: Members) {
        for (name, value) in other.pairs {
            if case .object(let own) = members[name], case .object(let more) = value {
                members[name] = .object(own + more)
            } else {
                members[name] = value
            }
        }
    }

    static func + (members: Members, other: Members) -> Members {
        var members = members
        members += other
        return members
    }
}
