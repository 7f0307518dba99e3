import HTTP
import Model

/// Finds the variables of other gateways in a template. Released versions send them as literal text, so they get a
/// warning rather than an error.
enum ForeignVariableHints {
    /// Returns the first such variable with a hint that names the equivalent placeholder.
    ///
    /// - Parameter isFreeText: If true, only the names that nginx defines are reported.
    static func first(in template: Template, _ parameters: Set<String>, isFreeText: Bool) -> (
        text: String, hint: String
    )? {
        for text in template.texts {
            if let found = nginxVariable(in: text, isFreeText: isFreeText) { return found }
            if isFreeText { continue }
            if let found = bracedVariable(in: text, hasParameters: !parameters.isEmpty) { return found }
            if let start = ["%[", "%REQ(", "%DOWNSTREAM_", "$("].first(where: { text.contains($0) }) {
                return (start, generalHint)
            }
        }
        return nil
    }

    private static let generalHint = "use a placeholder such as {host}, {client} or {header}[name]"
    private static let groupHint = "name the segment in the route's path, as in \"/users/{id}\", and write {id}"

    private static let equivalents: [String: String] = [
        "host": "{host}", "server_name": "{host}", "http_host": "{host}:{port}", "server_port": "{port}",
        "scheme": "{scheme}", "uri": "{path}", "request_uri": "{path}{query}", "args": "{query}", "is_args": "{query}",
        "query_string": "{query}", "remote_addr": "{client}", "proxy_add_x_forwarded_for": "{client}",
        "request_id": "{requestId}", "remote_user": "{consumer}", "remote_host": "{client}", "client_ip": "{client}",
    ]

    private static func equivalent(of name: Substring) -> String? {
        if let known = equivalents[String(name)] { return known }
        let sources = [
            ("http_", "header"), ("header", "header"), ("arg", "arg"), ("query", "arg"), ("uri.query", "arg"),
            ("cookie", "cookie"),
        ]
        for (prefix, source) in sources where name.hasPrefix(prefix) {
            let rest = name.dropFirst(prefix.count)
            guard prefix == "http_" || rest.first.map("_.:".contains) == true else { continue }
            let key = prefix == "http_" ? rest.replacing("_", with: "-") : rest.dropFirst()
            if !key.isEmpty { return "{\(source)}[\(key)]" }
        }
        return nil
    }

    private static func nginxVariable(in text: String, isFreeText: Bool) -> (text: String, hint: String)? {
        for tail in text.split(separator: "$", omittingEmptySubsequences: false).dropFirst() {
            let name = tail.prefix { $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "_" }
            if let placeholder = equivalent(of: name) { return ("$\(name)", "use \(placeholder)") }
            if isFreeText { continue }
            if name.count == 1, name.first?.isNumber == true { return ("$\(name)", groupHint) }
            if name.contains("_"), name == name.lowercased() { return ("$\(name)", generalHint) }
        }
        return nil
    }

    private static func bracedVariable(in text: String, hasParameters: Bool) -> (text: String, hint: String)? {
        for tail in text.split(separator: "{", omittingEmptySubsequences: false).dropFirst() {
            let name = tail.prefix { $0.isASCII && ($0.isLetter || $0.isNumber) || "_-.:".contains($0) }
            guard tail.dropFirst(name.count).first == "}", name.contains(where: "_.:".contains) else { continue }
            let short = name.trimmingPrefix("http.request.")
            if let placeholder = equivalent(of: short) { return ("{\(name)}", "use \(placeholder)") }
            if short != name { return ("{\(name)}", generalHint) }
            if hasParameters { return ("{\(name)}", "declare the parameter in every path of the route") }
        }
        return nil
    }
}
