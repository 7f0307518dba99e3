import HTTP
import Model

/// Where clients find some operations: the first of a list of Server Objects, with the defaults of its variables.
struct OpenAPIServer {
    /// Nil for a relative URL.
    var host: String?
    /// Empty, or a path without a final slash.
    var basePath: String = ""
    /// Whether the list has further servers, or a variable has further values.
    var hasAlternatives: Bool = false
}

extension OpenAPIServer {
    private static let maxURLBytes: Int = 2048

    /// Returns nil if the list is absent or empty.
    init?(firstOf servers: JSON5Value?, _ reader: OpenAPIReader) throws(SourceError) {
        guard let servers, servers.content != .null else { return nil }
        let list: [JSON5Value] = try reader.list(servers, "servers")
        guard let first = list.first else { return nil }
        let server: OpenAPIObject = try reader.object(first, "a server")
        guard let template = try reader.text("url", in: server), template.utf8.count <= Self.maxURLBytes else {
            throw reader.error(at: first.offset, "a server needs a url of at most \(Self.maxURLBytes) bytes")
        }
        self.init(hasAlternatives: list.count > 1)
        let url: String = try expand(template, of: server, at: first.offset, reader)
        guard locate(url) else {
            throw reader.error(
                at: first.offset,
                "this server's url is neither an HTTP URL nor a path; correct it, or give --host and --base-path")
        }
    }

    private mutating func expand(_ template: String, of server: OpenAPIObject, at offset: Int, _ reader: OpenAPIReader)
        throws(SourceError) -> String
    {
        var url: String = ""
        var rest: Substring = template[...]
        while let opening = rest.firstIndex(of: "{"), let closing = rest[opening...].firstIndex(of: "}") {
            let name: String = String(rest[opening..<closing].dropFirst())
            guard let variables = server["variables"], let definition = try reader.object(variables, "variables")[name],
                case let variable = try reader.object(definition, "a variable"),
                let value = try reader.text("default", in: variable)
            else {
                throw reader.error(
                    at: offset,
                    "the server's variable \(quoted(name)) has no default; add one, or give --host and --base-path")
            }
            if let values = variable["enum"], try reader.list(values, "enum").count > 1 { hasAlternatives = true }
            url += rest[..<opening] + value
            rest = rest[closing...].dropFirst()
        }
        return url + rest
    }

    /// Returns false for a text such as `example.org/v1`, which is a relative path that looks like a host.
    private mutating func locate(_ url: String) -> Bool {
        if let absolute = HTTPURL(url.hasPrefix("//") ? "http:" + url : url) {
            host = absolute.hostPort.host.lowercased()
            basePath = Self.basePath(absolute.target)
            return true
        }
        let path: String = url == "." ? "" : url.removing(prefix: "./") ?? url
        basePath = Self.basePath(path)
        return !url.hasPrefix("//") && !path.prefix { $0 != "/" }.contains { $0 == "." || $0 == ":" }
    }

    static func basePath(_ path: String) -> String {
        path.prefix { $0 != "?" && $0 != "#" }.split(separator: "/").map { segment in "/" + segment }.joined()
    }
}
