import HTTP
import Model

/// The body of `POST /v1/cache/purge`. Exactly one of `path`, `tag` and `all` must be set.
package struct CachePurgeDocument: Codable, Equatable, Sendable {
    package struct Problem: Error, Equatable {
        package let message: String
        package let hint: String
    }

    /// The path to purge, including everything below it. A full URL limits the purge to its host, ignoring scheme and
    /// port.
    package var path: String?
    /// Whether only this path and query are purged. That is always so if `path` has a query.
    package var exact: Bool?
    package var tag: String?
    package var all: Bool?

    package init(path: String? = nil, exact: Bool? = nil, tag: String? = nil, all: Bool? = nil) {
        self.path = path
        self.exact = exact
        self.tag = tag
        self.all = all
    }

    static let example = "{\"path\": \"/images\"}, {\"tag\": \"news\"} or {\"all\": true}"

    /// Returns the purge that this document describes. It throws if that could not match what was meant.
    package func purge() throws(Problem) -> CachePurgeSelector {
        switch (path, tag, all, exact ?? false) {
        case (let path?, nil, nil, let isExact): return try Self.purge(path, isExact: isExact)
        case (nil, let tag?, nil, false):
            guard 1...CachePurgeSelector.Limit.tagBytes ~= tag.utf8.count,
                !tag.utf8.contains(where: { $0 == .comma || $0.isWhitespace })
            else {
                throw Problem(
                    message: "a tag has 1 to \(CachePurgeSelector.Limit.tagBytes) bytes, without commas or spaces",
                    hint: "purge one tag at a time")
            }
            return .tag(tag)
        case (nil, nil, true, false): return .all
        case (_, _, _, _):
            throw Problem(
                message: "a purge needs exactly one of: a path such as /images, a tag, or all",
                hint: "name one, and use exact only with a path")
        }
    }

    /// - Parameter text: A path such as `/images` or a URL such as `https://example.org/images`.
    private static func purge(_ text: String, isExact: Bool) throws(Problem) -> CachePurgeSelector {
        guard text.utf8.count <= CachePurgeSelector.Limit.pathBytes else {
            throw Problem(
                message: "the path is longer than \(CachePurgeSelector.Limit.pathBytes) bytes",
                hint: "purge a shorter path, which includes everything below it")
        }
        // Clients never send the fragment.
        var (target, host) = (text.prefix { $0 != "#" }, String?.none)
        if !target.hasPrefix("/"), let scheme = target.firstRange(of: "://") {
            let authority = target[scheme.upperBound...].prefix { $0 != "/" && $0 != "?" }
            host = try Self.host(of: authority)
            target = target[authority.endIndex...]
            if !target.hasPrefix("/") { target = "/" + target }
        }
        var path = target.prefix { $0 != "?" }
        guard PathNormalizer.isValid(path) else {
            throw Problem(
                message: "\(quoted(text)) is neither a valid path nor a URL",
                hint: "write it like /images or https://example.org/images, and a percent sign as %25")
        }
        if isExact || path != target { return .url(String(target), host: host) }
        if path.hasSuffix("/*") { path.removeLast() }
        guard !path.contains("*") else {
            throw Problem(
                message: "a purge does not match patterns such as \(quoted(text))",
                hint: "name a path, which includes everything below it, or write a literal * as %2A")
        }
        return .path(String(path.count > 1 && path.hasSuffix("/") ? path.dropLast() : path), host: host)
    }

    /// Returns the host as requests spell it. The port is dropped, because clients may address a host on any port.
    private static func host(of authority: Substring) throws(Problem) -> String {
        var host = authority.prefix { $0 != ":" }
        if authority.hasPrefix("["), let end = authority.firstIndex(of: "]") { host = authority[...end] }
        if host.hasSuffix(".") { host.removeLast() }
        guard !host.isEmpty, !authority.contains("@"),
            host.utf8.allSatisfy({ $0.isASCIILetterOrDigit || "-._~[]:".utf8.contains($0) })
        else {
            throw Problem(
                message: "\(quoted(String(authority))) is not a host name",
                hint: "name one host in ASCII, or only a path to purge it on all hosts")
        }
        return host.lowercased()
    }
}

extension CachePurgeDocument: JSONSchemaAnnotated {
    static var properties: [String: [String: JSONValue]] {
        [
            "path": [
                "pattern": "^(/|[^/]*://.)", "maxLength": .integer(CachePurgeSelector.Limit.pathBytes),
                "examples": ["/images"],
            ],
            "tag": ["pattern": #"^[^,\s]+$"#, "maxLength": .integer(CachePurgeSelector.Limit.tagBytes)],
        ]
    }

    static var constraints: [String: JSONValue] {
        let (absent, text, inexact): (JSONValue, JSONValue, JSONValue) = (
            ["type": "null"], ["type": "string"], ["enum": [.boolean(false), .null]]
        )
        let all: JSONValue = ["const": .boolean(true)]
        return [
            "oneOf": [
                ["required": ["path"], "properties": ["path": text, "tag": absent, "all": absent]],
                ["required": ["tag"], "properties": ["tag": text, "path": absent, "all": absent, "exact": inexact]],
                ["required": ["all"], "properties": ["all": all, "path": absent, "tag": absent, "exact": inexact]],
            ]
        ]
    }
}
