import Posix

extension PathChange {
    static let haproxyVerbs: [String] = "set-path set-uri replace-path replace-pathq replace-uri".words

    /// Translates one of `haproxyVerbs`, or `reqrep`.
    static func parse(haproxy verb: String, _ words: [String]) throws(Unsupported) -> PathChange {
        guard words.count == (verb.hasPrefix("set-") ? 1 : 2) else { throw .arguments }
        switch verb {
        case "set-path" where !words[0].contains("%"): return try PathChange(prefix: nil, replacement: words[0])
        case "set-path": return try formatting(words[0], fetch: "path")
        case "set-uri": return try formatting(words[0], fetch: "url")
        case "reqrep", "reqirep":
            // The expression covers the request line, so its first group is the method.
            let source = words[0].removing(prefix: "^([^ :]*) ") ?? words[0].removing(prefix: "^([^ ]*) ")
            guard let source, let target = words[1].removing(prefix: "\\1 ") else { throw .rewrite }
            return try replacing(source, with: target, groupsBefore: 1)
        default: return try replacing(words[0], with: words[1], groupsBefore: 0)
        }
    }

    /// Reports the paths that the line's expression takes besides those that start with the prefix's segments.
    func reportUnchangedPaths(at line: Directive) {
        guard let prefix, prefix.count > 1 else { return }
        let expression = line.value
        var examples: [String] = []
        if line.name.hasPrefix("http-request replace-"), !expression.hasPrefix("^") {
            examples.append("/x\(prefix.withoutFinalSlash)/y")
        }
        let endsAtSegment =
            prefix.hasSuffix("/") || ["(/.*)", "(/.*)$", "(/.*)?$"].contains(where: expression.hasSuffix)
        if !endsAtSegment { examples.append("\(prefix)x") }
        guard !examples.isEmpty else { return }
        line.report(
            "only whole segments at the start are replaced; if paths such as \(printable(examples.joined(separator: " or "))) "
                + "reach this rule, give them a route with its own `rewrite`")
    }

    /// Recognises `/new%[path]` and `%[path,regsub(^/old/,/new/)]`.
    private static func formatting(_ format: String, fetch: String) throws(Unsupported) -> PathChange {
        let start = String(format.prefix { $0 != "%" })
        let sample = String(format.dropFirst(start.count))
        guard start.isEmpty || start.hasPrefix("/") else { throw .rewrite }
        if sample == "%[\(fetch)]" { return try PathChange(prefix: "", replacement: start) }
        guard start.isEmpty, let list = sample.removing(prefix: "%[\(fetch),regsub(")?.removing(suffix: ")]") else {
            throw .rewrite
        }
        let arguments = list.filter { $0 != "\"" && $0 != "'" }.split(separator: ",", omittingEmptySubsequences: false)
        guard arguments.count >= 2, ["", "g"].contains(arguments.dropFirst(2).joined()), arguments[0].hasPrefix("^"),
            !arguments[0].contains("$")
        else { throw .rewrite }
        return try replacing("\(arguments[0])(.*)", with: "\(arguments[1])\\1", groupsBefore: 0)
    }

    private static func replacing(_ source: String, with target: String, groupsBefore: Int) throws(Unsupported)
        -> PathChange
    {
        guard let (prefix, group) = try capture(in: source.replacing("[/]", with: "/"), isDecoded: false),
            let replacement = target.removing(suffix: "\\\(group + groupsBefore)"),
            !replacement.contains(where: "\\%?".contains)
        else { throw .rewrite }
        return try PathChange(prefix: prefix, replacement: replacement)
    }
}
