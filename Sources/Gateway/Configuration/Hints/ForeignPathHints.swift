import HTTP

/// Translates the path patterns of other gateways and web frameworks.
enum ForeignPathHints {
    /// Returns the hint for a path in another syntax, or nil if there is no specific one.
    static func hint(for path: String) -> String? {
        if let rest = path.after("=") { return "use \(quoted(rest)) with pathType: \"exact\"" }
        if let rest = path.after("^~") { return "use \(quoted(rest)); the longest prefix wins" }
        if path.hasPrefix("~") || path.hasPrefix("^") { return regexHint }
        if path.contains("(`") { return "use the keys host and path, as in { host: \"example.org\", path: \"/api\" }" }
        if path.contains("://") { return "put the host name in host, and only the path in path" }
        if path == "*" || path.isEmpty { return "use \"/\": a path also matches everything below it" }
        guard path.hasPrefix("/") else { return path.hasPrefix("*.") ? regexHint : "start the path with a slash" }
        let segments = path.split(separator: "/")
        let translated = segments.map { segment in parameterName(in: segment).map { "{\($0)}" } ?? String(segment) }
        if !translated.elementsEqual(segments, by: { $0 == $1 }) {
            return "use \(quoted("/" + translated.joined(separator: "/")))"
        }
        // Braces are parameters, whose errors have their own hints.
        if path.contains("{") { return nil }
        if path.contains(where: "[|\\".contains) || segments.last?.hasPrefix("*.") == true { return regexHint }
        if segments.dropLast().contains("*") { return "use a parameter such as {name} for one segment" }
        return path.contains("?") ? "match the query with match: { query: { … } }" : nil
    }

    private static let regexHint =
        "use a prefix such as \"/\" with match: { path: { regex: \"…\" } }; the regex must match the whole path"

    /// Returns the name in a segment such as `:id`, `<id>` or `<int:id>`.
    static func parameterName(in segment: Substring) -> Substring? {
        let name: Substring? =
            switch (segment.first, segment.last) {
            case (":", _): segment.dropFirst()
            case ("<", ">"): segment.dropFirst().dropLast().split(separator: ":").last
            default: nil
            }
        guard let name, name.first?.isLetter == true, name.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "_" })
        else { return nil }
        return name
    }
}

extension String {
    /// Returns what follows an operator and its spaces, or nil if the text does not start with the operator.
    fileprivate func after(_ prefix: String) -> String? {
        hasPrefix(prefix) ? String(dropFirst(prefix.count).drop { $0 == " " }) : nil
    }
}
