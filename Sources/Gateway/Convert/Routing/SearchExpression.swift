import HTTP

/// A regular expression in the gateway's syntax, which must match the whole text.
struct Pattern: Hashable {
    let source: String
    /// The same expression for places that always heed letter case.
    let caseSensitiveSource: String
    let automaton: LinearRegex

    var ignoresCase: Bool { source != caseSensitiveSource }

    /// Recognises only that a choice of extensions includes one of them. In doubt, it returns false.
    func includes(_ other: Pattern) -> Bool {
        if self == other { return true }
        guard source.hasPrefix(".*"), ignoresCase || !other.ignoresCase,
            let suffix = other.source.removing(prefix: #".*\."#)
        else { return false }
        return suffix.utf8.allSatisfy(\.isASCIILetterOrDigit) && automaton.matches("." + suffix)
    }

    static func == (left: Self, right: Self) -> Bool { left.caseSensitiveSource == right.caseSensitiveSource }
    func hash(into hasher: inout Hasher) { hasher.combine(caseSensitiveSource) }
}

/// A PCRE expression of the original, which may match anywhere in the text.
struct SearchExpression {
    indirect enum Node: Equatable {
        case literal(UInt8)
        /// A class, as it is written.
        case set(String)
        case start, end
        case group([[Node]], isCapturing: Bool = false)
        case repeated(Node, quantifier: String)

        static var anything: Node { .repeated(.set("."), quantifier: "*") }
    }

    private(set) var nodes: [Node] = []
    private let ignoresCase: Bool
    /// Whether the original matches the decoded path, whereas the gateway matches the percent-encoded one.
    private let isDecoded: Bool
    private var rest: ArraySlice<UInt8>

    private static let maxStarts = 64
    private static let unsupported = Unsupported("a route cannot have this regular expression; write a simpler one")

    init(_ source: String, ignoresCase: Bool = false, isDecoded: Bool = false) throws(Unsupported) {
        let flagless = source.removing(prefix: "(?i)")
        (self.ignoresCase, self.isDecoded) = (ignoresCase || flagless != nil, isDecoded)
        rest = Array((flagless ?? source).utf8)[...]
        guard rest.count <= 8192 else { throw Self.unsupported }
        let alternatives = try alternatives(depth: 0)
        guard rest.isEmpty else { throw Self.unsupported }
        nodes = alternatives.count == 1 ? alternatives[0] : [.group(alternatives)]
    }

    static func escaping(_ text: String) -> String {
        String(word: text.utf8.flatMap { "\\^$.|?*+()[]{}".utf8.contains($0) ? [.backslash, $0] : [$0] })
    }

    /// The condition that the path matches. An expression that is merely a prefix or a whole path becomes one.
    func pathCondition() throws(Unsupported) -> Condition {
        let whole = Self.anchored(nodes)
        let (text, tail) = Self.leadingText(of: whole)
        if tail.isEmpty || tail == [.anything], text.hasPrefix("/") {
            return .path(text, isExact: tail.isEmpty, ignoresCase: ignoresCase)
        }
        return whole.allSatisfy { $0 == .anything } ? .always : .any(try patterns().map { .test(.pathPattern($0)) })
    }

    /// Whether every text in which the expression is found contains this one.
    func requires(_ text: String) -> Bool { Self.anchored(nodes).contains(text.utf8.map(Node.literal)) }

    /// The text of each alternative up to its first wildcard, such as `/a/` and `/b/` for `^/(a|b)/.*`.
    var literalStarts: [String] {
        var starts: [String] = []
        var pending: [[Node]] = [Array(nodes.drop { $0 == .start || $0 == .anything })]
        while starts.count < Self.maxStarts, let next = pending.popLast() {
            let (text, tail) = Self.leadingText(of: next.drop { $0 == .start })
            let options: [[Node]]
            switch tail.first {
            case .group(let alternatives, _): options = alternatives
            case .repeated(let node, quantifier: "?"): options = [[node], []]
            case .literal, .set, .start, .end, .repeated, nil:
                starts.append(text)
                continue
            }
            let head = text.utf8.map(Node.literal)
            pending += options.prefix(Self.maxStarts).reversed().map { head + $0 + tail.dropFirst() }
        }
        return starts
    }

    /// For an expression such as `^/api/(v[12].*)$`, the text before the group that takes all the rest.
    var textBeforeOnlyGroup: String? {
        guard nodes.first == .start, nodes.last == .end else { return nil }
        let (text, tail) = Self.leadingText(of: nodes.dropFirst().dropLast())
        guard tail.count == 1, case .group(_, isCapturing: true) = tail[0] else { return nil }
        return text
    }

    /// Returns the expression with one extension in place of a choice such as `\.(php|phar)`, or of the careless `.php`.
    func narrowed(toExtension suffix: String) -> SearchExpression? {
        let letters = suffix.utf8.map(Node.literal)
        let dot = Node.literal(UInt8(ascii: "."))
        var narrowed = self
        narrowed.nodes.replace([.set(".")] + letters, with: [dot] + letters)
        for (index, node) in nodes.enumerated().dropFirst() where nodes[index - 1] == dot {
            switch node {
            case .group(let options, _), .repeated(.group(let options, _), quantifier: "?"):
                guard options.contains(letters) else { continue }
                narrowed.nodes.replaceSubrange(index...index, with: letters)
                return narrowed
            case .literal, .set, .start, .end, .repeated: continue
            }
        }
        return narrowed.nodes == nodes ? nil : narrowed
    }

    /// Adds the anchors by which `validate` knows that an expression is meant to match the whole text.
    static func confirmingEnds(of source: String) -> String {
        let ends = RegexEnds(source)
        guard ends.start == .unstated else { return source }
        return "^" + source + (ends.end == .unstated ? "$" : "")
    }

    /// Patterns that together match what the expression finds. There are several if one would be too long.
    func patterns() throws(Unsupported) -> [Pattern] { try patterns(for: Self.anchored(nodes), depth: 0) }

    static func leadingText(of nodes: some Collection<Node>) -> (text: String, tail: [Node]) {
        var bytes: [UInt8] = []
        for node in nodes { if case .literal(let byte) = node { bytes.append(byte) } else { break } }
        return (String(word: bytes), Array(nodes.dropFirst(bytes.count)))
    }

    private func patterns(for nodes: [Node], depth: Int) throws(Unsupported) -> [Pattern] {
        let (source, folded) = (try Self.write(nodes, folding: false), try Self.write(nodes, folding: ignoresCase))
        if let automaton = try? LinearRegex(folded) {
            return [
                Pattern(
                    source: Self.confirmingEnds(of: source), caseSensitiveSource: Self.confirmingEnds(of: folded),
                    automaton: automaton)
            ]
        }
        let groups = nodes.indices.compactMap {
            if case .group(let options, _) = nodes[$0] { ($0, options) } else { nil }
        }
        guard depth < 7, let (index, options) = groups.max(by: { $0.1.count < $1.1.count }) else {
            throw Self.unsupported
        }
        let halves =
            options.count == 1
            ? [options[0]]
            : [options[..<(options.count / 2)], options[(options.count / 2)...]].map { [.group(Array($0))] }
        var patterns: [Pattern] = []
        for half in halves {
            patterns += try self.patterns(for: nodes[..<index] + half + nodes[(index + 1)...], depth: depth + 1)
        }
        return patterns
    }

    /// Replaces each anchor, also in a group such as `(/|$)`, and puts `.*` at each end that has none.
    private static func anchored(_ nodes: [Node]) -> [Node] {
        func close(_ nodes: [Node], at anchor: Node) -> [Node] {
            func hasAnchor(_ nodes: [Node]) -> Bool {
                let edge = anchor == .end ? nodes.last : nodes.first
                return if case .group(let options, _) = edge { options.contains(where: hasAnchor) } else {
                    edge == anchor
                }
            }
            var nodes = nodes
            let index = anchor == .end ? nodes.count - 1 : 0
            if !hasAnchor(nodes) {
                if nodes.isEmpty || nodes[index] != .anything {
                    nodes.insert(.anything, at: anchor == .end ? index + 1 : 0)
                }
            } else if case .group(let options, _) = nodes[index] {
                nodes[index] = .group(options.map { close($0, at: anchor) })
            } else {
                nodes.remove(at: index)
            }
            return nodes
        }
        let flat = nodes.flatMap {
            if case .group(let options, _) = $0, options.count == 1 { options[0] } else { [$0] }
        }
        // A final `.*` changes nothing, but would hide an anchor before it.
        let open = flat.suffix(2) == [.anything, .end] ? 2 : flat.last == .anything ? 1 : 0
        return close(close(flat.dropLast(open), at: .end), at: .start)
    }

    private static func write(_ nodes: [Node], folding: Bool) throws(Unsupported) -> String {
        var text = ""
        for node in nodes {
            switch node {
            case .start, .end: throw unsupported
            case .literal(let byte):
                guard byte < 0x80 else { throw unsupported }
                let character = String(word: [byte])
                let isFolded = folding && character.lowercased() != character.uppercased()
                text += isFolded ? "[\(character.lowercased())\(character.uppercased())]" : escaping(character)
            case .set(let source): text += folding && source.hasPrefix("[") ? folded(source) : source
            case .repeated(let node, let quantifier): text += try write([node], folding: folding) + quantifier
            case .group(let options, _):
                text +=
                    "("
                    + (try options.map { option throws(Unsupported) in try write(option, folding: folding) }).joined(
                        separator: "|") + ")"
            }
        }
        return text
    }

    private static func folded(_ set: String) -> String {
        let opening = set.hasPrefix("[^") ? "[^" : "["
        let body = set.dropFirst(opening.count)
        guard let members = try? LinearRegex("[\(body.hasPrefix("^") ? "\\" : "")\(body)") else { return set }
        let added = "abcdefghijklmnopqrstuvwxyz".map(String.init).flatMap { lower in
            [(lower, lower.uppercased()), (lower.uppercased(), lower)].filter {
                members.matches($0) && !members.matches($1)
            }.map(\.1)
        }
        return opening + added.joined() + (body.hasPrefix("-") && !added.isEmpty ? "\\" : "") + body
    }

    private mutating func skip(_ text: String) -> Bool {
        guard rest.starts(with: text.utf8) else { return false }
        rest.removeFirst(text.utf8.count)
        return true
    }

    private mutating func alternatives(depth: Int) throws(Unsupported) -> [[Node]] {
        guard depth < 16 else { throw Self.unsupported }
        var alternatives: [[Node]] = [[]]
        while let byte = rest.first, byte != UInt8(ascii: ")") {
            if skip("|") {
                alternatives.append([])
                continue
            }
            let atom = try atom(depth: depth)
            let quantifier = quantifier()
            let single = atom.count == 1 ? atom[0] : .group([atom])
            alternatives[alternatives.count - 1] += quantifier.map { [.repeated(single, quantifier: $0)] } ?? atom
        }
        return alternatives
    }

    private mutating func quantifier() -> String? {
        let digits = rest.dropFirst().prefix { "0123456789,".utf8.contains($0) }
        let isCounted =
            rest.first == UInt8(ascii: "{") && !digits.isEmpty && rest[digits.endIndex...].first == UInt8(ascii: "}")
        let text = isCounted ? "{\(String(word: digits))}" : ["*", "+", "?"].first { rest.starts(with: $0.utf8) }
        if let text, skip(text) { _ = skip("?") }
        return text
    }

    private mutating func atom(depth: Int) throws(Unsupported) -> [Node] {
        var byte = rest.removeFirst()
        switch Unicode.Scalar(byte) {
        case "^": return [.start]
        case "$": return [.end]
        case ".": return [.set(".")]
        case "*", "+", "?": throw Self.unsupported
        case "[": return [try set()]
        case "(": return try group(depth: depth)
        case "\\":
            guard let escaped = rest.popFirst() else { throw Self.unsupported }
            if (isDecoded ? "dwWD" : "dwsWDS").utf8.contains(escaped) { return [.set("\\" + String(word: [escaped]))] }
            guard !escaped.isASCIILetterOrDigit else { throw Self.unsupported }
            byte = escaped
        default: break
        }
        return (isDecoded ? Array(PathLiteral.encoding(byte).utf8) : [byte]).map(Node.literal)
    }

    private mutating func set() throws(Unsupported) -> Node {
        var bytes: [UInt8] = []
        while let byte = rest.popFirst(), byte != UInt8(ascii: "]") {
            bytes += [byte] + (byte == .backslash ? rest.popFirst().map { [$0] } ?? [] : [])
        }
        let source = "[\(String(word: bytes))]"
        guard source != "[]", source != "[^]", let members = try? LinearRegex(source) else { throw Self.unsupported }
        // A class that tells encoded characters from "%" would treat a path differently.
        let encoded = " \"#<>?[\\]^`{|}".map { members.matches(String($0)) }
        guard !isDecoded || members.matches("%") || !encoded.contains(true) else { throw Self.unsupported }
        // A route that ignores letter case takes a letter if the class has either of its spellings.
        return .set(ignoresCase && source.hasPrefix("[^") ? Self.folded(source) : source)
    }

    private mutating func group(depth: Int) throws(Unsupported) -> [Node] {
        let isNegativeLookahead = skip("?!")
        let isCapturing = !isNegativeLookahead && !skip("?:")
        if isCapturing, skip("?P<") || skip("?<") {
            rest = rest.drop { $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "_") }
            guard skip(">") else { throw Self.unsupported }
        }
        let options = try alternatives(depth: depth + 1)
        guard skip(")") else { throw Self.unsupported }
        guard isNegativeLookahead else { return [.group(options, isCapturing: isCapturing)] }
        // A final lookahead for plain text, as in `/\.(?!well-known)`, can be spelled out. For HAProxy it ignores letter
        // case, because the default `pathReadings` would refuse the exception if its uppercase spelling were denied.
        let (text, tail) = Self.leadingText(of: options[0])
        guard depth == 0, options.count == 1, tail.isEmpty, 1...24 ~= text.utf8.count,
            rest.isEmpty || skip(".*") && (rest.isEmpty || skip("$") && rest.isEmpty)
        else { throw Self.unsupported }
        let others = text.utf8.reversed().reduce([Node]()) { inner, byte in
            let letter = String(word: [byte])
            let spellings = isDecoded && !ignoresCase ? [letter] : [letter.lowercased(), letter.uppercased()].distinct
            let cases = Self.escaping(spellings.joined())
            let same: Node = spellings.count == 1 ? .literal(byte) : .set("[\(cases)]")
            let options: [[Node]] = [[.set("[^\(cases)]"), .anything], [same] + inner]
            return [.repeated(.group(options.dropLast(inner.isEmpty ? 1 : 0)), quantifier: "?")]
        }
        return others + [.end]
    }
}
