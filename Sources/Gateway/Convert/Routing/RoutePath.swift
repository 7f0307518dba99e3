import HTTP

/// The keys that make a route match exactly the paths of a `Match`. A route's `path` only takes whole segments.
struct RoutePath {
    private(set) var path = ""
    /// The same path with placeholders for its parameters, and without a final slash unless it is exact.
    private(set) var template = ""
    private(set) var regex: String?
    private(set) var isExact = false
    private(set) var depth = 0
    let ignoresCase: Bool

    var isPlain: Bool { !ignoresCase && path == template || depth == 0 }

    init(_ match: Match, includesBarePath: Bool) {
        let literal = match.path
        let isUniform = literal.characters.allSatisfy { $0.ignoresCase || !$0.isLetter }
        let ignoresCase = isUniform && (match.pattern?.ignoresCase ?? literal.ignoresCase)
        func expression(_ characters: some Sequence<PathLiteral.Character>) -> String {
            characters.map { character in
                let text = String(word: [character.byte])
                return character.ignoresCase && !ignoresCase
                    ? "[\(text.lowercased())\(text.uppercased())]" : SearchExpression.escaping(text)
            }.joined()
        }
        self.ignoresCase = ignoresCase
        regex = match.pattern.map { ignoresCase ? $0.source : $0.caseSensitiveSource }
        let segments = literal.characters.split(omittingEmptySubsequences: false) { $0.byte == .slash }.dropFirst()
        for (index, segment) in segments.enumerated() {
            let (text, isLast) = (String(word: segment.map(\.byte)), index == segments.count - 1)
            let isOpen = isLast && !literal.isExact
            if isOpen, text.isEmpty, includesBarePath || index == 0 || regex != nil { break }
            let isOrdinary =
                (ignoresCase || !segment.contains(where: \.ignoresCase)) && !text.contains("*") && !text.hasPrefix(":")
                && ![".", ".."].contains(text) && (isLast || !text.isEmpty)
            if isOrdinary, !isOpen {
                (path, template) = (path + "/" + text, template + "/" + text)
            } else if regex != nil {
                (path, template) = (
                    path + "/{part\(index + 1):\(expression(segment))\(isOpen ? ".*" : "")}",
                    template + "/{part\(index + 1)}"
                )
            } else {
                regex = "^" + expression(literal.characters) + (literal.isExact ? "$" : ".*")
                break
            }
            (depth, isExact) = (depth + (text.isEmpty ? 0 : 1), isLast && literal.isExact)
        }
        if path.isEmpty { path = "/" }
    }
}
