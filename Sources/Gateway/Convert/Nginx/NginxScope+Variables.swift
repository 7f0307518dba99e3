extension NginxScope {
    private static let placeholders: [String: String] = [
        "host": "{host}", "request_uri": "{path}{query}", "uri": "{path}", "document_uri": "{path}",
        "scheme": "{scheme}", "remote_addr": "{client}", "proxy_protocol_addr": "{client}", "request_id": "{requestId}",
        "remote_user": "{consumer}", "ssl_client_s_dn": "{header}[X-Client-Certificate-Subject]",
    ]
    /// No variable of nginx has this name. It stands for the query together with the character before it.
    private static let queryVariable: String = "_query"

    /// Replaces the variables whose `set` or `map` has the same effect for all requests of this block.
    func expandingConstants(_ text: String) -> String {
        text.contains("$") ? NginxConstants(in: self).expanding(text) : text
    }

    /// Returns the text with placeholders, or nil if there is none for one of its variables.
    func template(_ text: String, captures: [String: String] = [:]) -> String? {
        replacingVariables(in: Self.markingQuery(in: expandingConstants(text)), startingWith: "$") { rest in
            let variable = NginxVariable(startOf: rest)
            let replacement = captures[variable.name] ?? placeholder(for: variable.name)
            return replacement.map { ($0, variable.length) }
        }
    }

    private func placeholder(for variable: String) -> String? {
        switch variable {
        case Self.queryVariable: return "{query}"
        case "server_port": return ports.count == 1 ? ports.first : "{port}"
        case "server_name": return serverBlock.flatMap(NginxServerNames.primary) ?? "{host}"
        default:
            guard let header = variable.removing(prefix: "http_") else { return Self.placeholders[variable] }
            let name = header.replacing("_", with: "-")
            guard let other = underscoredSpelling(of: name) else { return "{header}[\(name)]" }
            // The spelling that the client has not sent is empty.
            return "{header}[\(name)]{header}[\(other)]"
        }
    }

    private var ports: Set<String> {
        let lines = serverBlock?.all("listen") ?? []
        return Set(lines.map { NginxListen.endpoint(of: $0).port ?? "80" })
    }

    /// `{query}` brings its own separator, so `$args` has an equivalent only after one.
    private static func markingQuery(in text: String) -> String {
        var marked = text
        for query in ["$args", "${args}", "$query_string", "${query_string}"] where text.contains(query) {
            for separator in ["$is_args", "${is_args}", "?", "&"] {
                marked = marked.replacing(separator + query, with: "${\(queryVariable)}")
            }
        }
        return marked
    }
}

/// A reference such as `$host`, `${host}` or `$1`.
struct NginxVariable {
    let name: String
    /// The number of characters after the dollar sign.
    let length: Int

    /// - Parameter text: What follows the dollar sign.
    init(startOf text: Substring) {
        let braces = text.first == "{" ? 1 : 0
        let word = text.dropFirst(braces).prefix { $0.isLetter || $0.isNumber || $0 == "_" }
        name = String(word.first?.isNumber == true ? word.prefix(1) : word)
        length = name.count + 2 * braces
    }

    static func names(in text: String) -> [String] {
        text.split(separator: "$", omittingEmptySubsequences: false).dropFirst().map { NginxVariable(startOf: $0).name }
    }
}
