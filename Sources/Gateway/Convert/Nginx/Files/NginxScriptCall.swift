/// An internal redirect to a PHP script, such as `/index.php?q=$uri&$args`.
struct NginxScriptCall {
    /// The path of the script's URL.
    let script: String
    /// The FastCGI variables that differ from those of the client's request.
    var parameters: Members = [:]

    /// A path by which nginx would choose the script's location.
    var samplePath: String { parameters["PATH_INFO"] == nil ? script : script + "/page" }

    static func path(of target: String) -> String { String(normalized(target).prefix { $0 != "?" }) }

    private static func normalized(_ target: String) -> String {
        target.replacing("$query_string", with: "$args").replacing("$is_args", with: "?")
            .replacing("??", with: "?")
    }
}

extension NginxScriptCall {
    /// Returns nil if the target is no script.
    ///
    /// - Parameter keepsQuery: Whether the client's query is appended, as `rewrite` does and `try_files` does not.
    init?(_ target: String, keepsQuery: Bool, from source: Directive) throws(Unsupported) {
        let path = Self.path(of: target)
        guard let end = path.firstRange(of: ".php")?.upperBound else { return nil }
        script = String(path[..<end])
        let pathInfo = String(path[end...])
        guard script.hasPrefix("/"), !script.contains("$") else { throw NginxFileSearch.unsupported }
        if !pathInfo.isEmpty {
            parameters["PATH_INFO"] = .text(try Self.template(pathInfo.replacing("$request_uri", with: "$uri")))
        }
        let pairs = Self.normalized(target).dropFirst(path.count + 1).split(separator: "&")
        let added = pairs.filter { $0 != "$args" }.joined(separator: "&")
        let passesQuery = keepsQuery || pairs.contains("$args") || pathInfo.hasSuffix("$request_uri")
        if !added.isEmpty {
            guard !Setup.isSensitive(added) else {
                throw Unsupported(
                    "the query may hold a password, so it is not copied; set QUERY_STRING in `parameters`")
            }
            parameters["QUERY_STRING"] = .text(try Self.template(added) + (passesQuery ? "{query}" : ""))
        } else if !passesQuery {
            source.report("the script gets the client's query, which nginx leaves out here")
        }
    }

    private static func template(_ text: String) throws(Unsupported) -> String {
        let template = replacingVariables(in: text, startingWith: "$") { rest in
            rest.hasPrefix("uri") ? ("{path}", "uri".count) : nil
        }
        guard let template else {
            throw Unsupported("only the whole path can be passed to a script; see `parameters` in docs/traffic/php.md")
        }
        return template
    }
}
