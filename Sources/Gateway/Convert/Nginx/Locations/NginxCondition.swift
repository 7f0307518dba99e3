import HTTP
import Posix

/// Translates the condition of an `if`.
struct NginxCondition {
    /// Some of the requests for which the condition holds, with the values of its groups.
    struct Case {
        let condition: Condition
        var captures: [String: String] = [:]
    }

    private enum Comparison {
        case equal(String)
        case matches(String, ignoresCase: Bool)

        func patterns() throws(Unsupported) -> [Pattern] {
            switch self {
            case .equal(let text): try SearchExpression("^\(SearchExpression.escaping(text))$").patterns()
            case .matches(let source, let ignoresCase):
                try SearchExpression(source, ignoresCase: ignoresCase).patterns()
            }
        }

        func filter(_ values: [String]) throws(Unsupported) -> [String] {
            if case .equal(let text) = self { return values.filter { $0 == text } }
            let patterns = try patterns()
            return values.filter { value in patterns.contains { $0.automaton.matches(value) } }
        }

        /// The plain texts that it lists.
        var alternatives: [String] {
            switch self {
            case .equal(let text): [text]
            case .matches(let source, _):
                source.filter { $0 != "\\" }.split(whereSeparator: "^$|()?:".contains).map(String.init)
            }
        }
    }

    let line: Directive
    let server: NginxServer
    let isPathChanged: Bool

    private static let unsupported = Unsupported(
        "no route has this condition; see `match` in docs/traffic/routes.md")

    /// The words without the parentheses around them.
    static func words(of line: Directive) -> [String] {
        var words = line.arguments
        guard words.first?.hasPrefix("(") == true, words.last?.hasSuffix(")") == true else { return [] }
        words[0].removeFirst()
        words[words.count - 1].removeLast()
        if words.last == "" { words.removeLast() }
        if words.first == "" { words.removeFirst() }
        return words
    }

    static func testsForMissingFile(_ line: Directive) -> Bool {
        let words = words(of: line)
        return words.count == 2 && words[0].isOne(of: "!-f !-e")
            && words[1].isOne(of: "$request_filename $document_root$uri $document_root$fastcgi_script_name")
    }

    static func testsForMaintenance(_ line: Directive) -> Bool {
        let words = words(of: line)
        return words.count == 2 && words[0].isOne(of: "-f -e") && words[1].contains("maint")
    }

    private var refuses: Bool { line.all("return").contains { Int($0.value) ?? 0 >= 400 } }

    private var testsExtension: Bool {
        let text = Self.words(of: line).last ?? ""
        return text.hasSuffix("$") && text.contains("\\.") && !text.contains("/")
    }

    func cases() throws(Unsupported) -> [Case] {
        let words = Self.words(of: line)
        if words.count == 1 { return [Case(condition: .not(try test(words[0], .matches("^0?$", ignoresCase: false))))] }
        guard words.count == 3 else { throw Self.unsupported }
        let comparison: Comparison
        switch words[1] {
        case "=", "!=":
            let value = words[2] == "$server_name" ? server.names.first ?? "" : words[2]
            guard !value.contains("$") else { throw Self.unsupported }
            comparison = .equal(value)
        case "~", "!~", "~*", "!~*": comparison = .matches(words[2], ignoresCase: words[1].hasSuffix("*"))
        default: throw Self.unsupported
        }
        if words[1].hasPrefix("!") { return [Case(condition: .not(try test(words[0], comparison)))] }
        guard words[0].isOne(of: "$host $http_host"),
            [#"^www\.(.*)"#, #"^www\.(.+)"#].contains(words[2].filter { $0 != "$" })
        else { return [Case(condition: try test(words[0], comparison))] }
        return try hosts(comparison).map { Case(condition: .hosts([$0]), captures: ["1": String($0.dropFirst(4))]) }
    }

    private func test(_ variable: String, _ comparison: Comparison) throws(Unsupported) -> Condition {
        switch variable {
        case "$request_method":
            let methods =
                "GET HEAD POST PUT PATCH DELETE OPTIONS".words + comparison.alternatives.map { $0.uppercased() }
            // The gateway refuses these two in any case.
            return .methods(Set(try comparison.filter(methods)).subtracting(["TRACE", "CONNECT"]))
        case "$scheme": return try listeners(comparison) { $0["tls"] == nil ? "http" : "https" }
        case "$https": return try listeners(comparison) { $0["tls"] == nil ? "" : "on" }
        case "$ssl_protocol" where comparison.alternatives == [""]:
            return try listeners(comparison) { $0["tls"] == nil ? "" : "TLS" }
        case "$server_port": return try listeners(comparison) { $0["port"]?.written() ?? "" }
        case "$host", "$http_host": return .hosts(try hosts(comparison))
        case "$uri" where !isPathChanged, "$request_filename" where !isPathChanged && testsExtension:
            if !line.all("add_header", "expires").isEmpty {
                line.report("it tests the requested path, so an index or a fallback does not get these headers")
            }
            return try path(comparison)
        case "$request_uri": return try requestTarget(comparison)
        case "$remote_addr":
            guard case .equal(let address) = comparison else { throw Self.unsupported }
            return .clients([try IPNetwork(lenient: address)])
        default: return try testSpellings(of: try field(variable), comparison)
        }
    }

    private func listeners(_ comparison: Comparison, value: (Members) -> String) throws(Unsupported) -> Condition {
        var names: Set<String> = []
        for listener in server.draft.listeners where try !comparison.filter([value(listener.value)]).isEmpty {
            if case .text(let name) = listener.value["name"] { names.insert(name) }
        }
        return .test(.listeners(names))
    }

    /// Routes list their hosts, so an expression is tried on the names that the server and the expression itself have.
    private func hosts(_ comparison: Comparison) throws(Unsupported) -> [String] {
        func isName(_ text: String) -> Bool {
            text.utf8.first?.isASCIILetterOrDigit == true && text.utf8.last?.isASCIILetterOrDigit == true
                && text.utf8.allSatisfy { $0.isASCIILetterOrDigit || "-._".utf8.contains($0) }
        }
        if case .equal(let host) = comparison { return [Endpoint(host).host].filter(isName) }
        let listed = comparison.alternatives.filter(isName)
        let hosts = try comparison.filter((server.names.filter(isName) + listed).distinct)
        guard !hosts.isEmpty, server.names.allSatisfy({ isName($0) || $0 == "_" }) else {
            throw Unsupported("a route has no expression for hosts; list the names in `server_name`")
        }
        if listed.count < comparison.alternatives.count {
            line.report("the expression is taken to match only \(hosts.joined(separator: ", "))")
        }
        return hosts
    }

    private func path(_ comparison: Comparison) throws(Unsupported) -> Condition {
        switch comparison {
        case .equal(let path): .path(PathLiteral.encoding(path), isExact: true)
        case .matches(let source, let ignoresCase):
            try SearchExpression(source, ignoresCase: ignoresCase, isDecoded: true).pathCondition()
        }
    }

    /// `$request_uri` has the path as it was sent, and the query, neither of which a route's expression sees.
    private func requestTarget(_ comparison: Comparison) throws(Unsupported) -> Condition {
        let text = Self.words(of: line).last ?? ""
        guard !["\\?", "=", "%", "//", "\\.\\."].contains(where: text.contains) else { throw Self.unsupported }
        if text.hasPrefix("^/"), !text.contains(where: "$*+".contains) { return try path(comparison) }
        // A query could change whether nginx refuses or redirects the request.
        guard line.children.allSatisfy({ $0.name.isOne(of: "add_header expires access_log") }) else {
            throw Unsupported("it also tests the query; write a route with `match.path` and `match.query`")
        }
        line.report("it tests the path without the query")
        return try path(comparison)
    }

    private func field(_ variable: String) throws(Unsupported) -> Field {
        if let name = variable.lowercased().removing(prefix: "$http_")?.replacing("_", with: "-") {
            let isFromProxy = name.contains("forwarded") || name.hasSuffix("-ip") || name.hasPrefix("x-original-")
            guard !isFromProxy || name == "x-forwarded-proto" && server.scope.last("set_real_ip_from") != nil else {
                throw Unsupported(
                    "only a trusted proxy may send this header; set `clients.trustedProxies`, and write a `match`")
            }
            if refuses { line.report("if a client repeats the header, only the first is tested") }
            return Field(kind: .headers, name: name)
        }
        // nginx ignores the letter case of these names, so a client could evade the gateway's refusal.
        guard !refuses else { throw Self.unsupported }
        if let name = variable.removing(prefix: "$arg_") { return Field(kind: .query, name: name) }
        if let name = variable.removing(prefix: "$cookie_") { return Field(kind: .cookies, name: name) }
        throw Self.unsupported
    }

    private func testSpellings(of field: Field, _ comparison: Comparison) throws(Unsupported) -> Condition {
        let usual = try test(field, comparison)
        guard field.kind == .headers, let name = server.scope.underscoredSpelling(of: field.name) else { return usual }
        let other = try test(Field(kind: .headers, name: name), comparison)
        // The spelling that the client has not sent is empty, and must not decide.
        return try comparison.filter([""]).isEmpty ? .any([usual, other]) : .all([usual, other])
    }

    /// For nginx, an absent value is an empty one.
    private func test(_ field: Field, _ comparison: Comparison) throws(Unsupported) -> Condition {
        let name = field.kind == .headers ? field.name.replacing("_", with: "-") : field.name
        if case .equal(let text) = comparison, !text.isEmpty {
            // A value without which clients are refused is a password, whatever its name.
            let isPassword = refuses && Self.words(of: line)[1] == "!=" && name.hasPrefix("x-")
            guard isPassword || Setup.isSensitive(name) else { return .test(.field(field, .equal(text))) }
            return .test(.field(field, .secret(name: server.draft.setup.secret(text, named: name, from: line))))
        }
        if case .equal = comparison {
            return .not(.any(try SearchExpression("^.+").patterns().map { .test(.field(field, .pattern($0))) }))
        }
        guard !Setup.isSensitive(name) || Self.words(of: line).count == 1 else {
            throw Unsupported("the value may be a password; write a `match`")
        }
        let matches = try comparison.patterns().map { Condition.test(.field(field, .pattern($0))) }
        return .any(try comparison.filter([""]).isEmpty ? matches : matches + [.not(.test(.field(field, .present)))])
    }
}
