import HTTP
import Model
import Posix

extension Schema where Value == RouteRewrite {
    static let rewrite = object(
        .optional(
            "replacePrefix", Schema<Template>.replacementPrefix, parts: .allowed,
            "Replaces the matched path prefix. On the route \"/api\", \"/\" turns \"/api/users\" into \"/users\"."
        ).example("\"/v2\""),
        .optional(
            "path", Schema<Template>.replacementPath, parts: .allowed,
            "Replaces the whole path, and can add a query. It can use the route's parameters, `{rest}` and `{path}`."
        ).example("\"/v2{rest}\""),
        .optional(
            "host", Schema<String>.hostField, parts: .allowed,
            "Host header to send to backends. Default: the one that the client sent."
        ).example("\"shop.internal\""),
        .optional(
            "locations", locations, parts: .allowed,
            "Translate the backend's URLs in Location, Content-Location and Refresh to public ones, "
                + "and WebDAV's Destination the other way. \"backend\" translates only URLs that name the backend. "
                + "Default: true if the path or host is rewritten."
        ).example("false"),
        .optional(
            "cookies", .cookies, default: RouteRewrite.Cookies(), parts: .allowed,
            "Translate the Path and Domain of the backend's cookies to public ones. An object also adds attributes."
        ).example("false"),
        make: RouteRewrite.init
    ).rule(
        at: "path", { $0.prefix == nil || $0.path == nil }, message: "the route also has replacePrefix",
        hint: "use only one of them, also in policies and routeDefaults"
    ).orShorthand(Schema<String>.routePath.shape) { [JSON5Member(implied: "replacePrefix", $0)] }

    private static var locations: Schema<RouteRewrite.Locations> {
        .boolean(true: .all, false: .off, or: "backend", meaning: .backend)
    }
}

extension Schema where Value == RouteRewrite.Cookies {
    fileprivate static var cookies: Schema {
        object(
            .optional(
                "secure", .boolean, default: false, parts: .allowed,
                "Add Secure, so that browsers send the cookies only over HTTPS."
            ),
            .optional(
                "httpOnly", .boolean, default: false, parts: .allowed,
                "Add HttpOnly, so that scripts cannot read the cookies."
            ),
            make: { RouteRewrite.Cookies(addsSecure: $0, addsHTTPOnly: $1) }
        ).orBoolean(meaning: { RouteRewrite.Cookies(areTranslated: $0) })
    }
}

extension Schema where Value == Template {
    fileprivate static var replacementPrefix: Schema {
        replacement { template in
            if template.parts.contains(where: { if case .variable = $0 { true } else { false } }) {
                return "use rewrite: { path: \"…\" } for {rest} and {path}; a prefix is followed by the rest anyway"
            }
            return template.texts.contains { $0.contains("?") } ? "use rewrite: { path: \"…\" } to add a query" : nil
        }
    }

    fileprivate static var replacementPath: Schema { replacement { _ in nil } }

    /// - Parameter objection: Returns a hint if the template is not allowed for this key.
    private static func replacement(_ objection: @escaping @Sendable (Template) -> String?) -> Schema {
        let literalPath = Schema<String>.routePath
        let parsed = template("a path of at most 1024 bytes") { $0.utf8.count <= 1024 }
        return Schema(literalPath.shape) { node, reader in
            guard node.string != nil else { return literalPath.read(node, &reader).map { Template($0) } }
            guard var template = parsed.read(node, &reader) else { return nil }
            if let hint = objection(template) ?? template.replacementPathObjection {
                reader.report(at: node.offset, "\(quoted(node.string ?? "")) is not allowed here", hint)
                return nil
            }
            // The client's query is always forwarded.
            if template.parts.last == .variable(.query) { template = Template(parts: template.parts.dropLast()) }
            let sample = JSON5Value(content: .string(template.samplePath), offset: node.offset, end: node.end)
            return literalPath.read(sample, &reader).map { _ in template }
        }
    }
}

extension Template {
    /// A hint if the template cannot be the target of a request. Headers and the like are excluded, because the cache
    /// and the access rules know a request by its own path.
    fileprivate var replacementPathObjection: String? {
        let isAllowed = parts.dropLast(parts.last == .variable(.query) ? 1 : 0).allSatisfy { part in
            switch part {
            case .text: true
            case .variable(let variable): variable == .path || variable == .rest
            case .capture(let capture): capture.source == .pathParameter
            case .secret: false
            }
        }
        if !isAllowed { return "use only the route's parameters, {rest} and {path}" }
        if texts.contains(where: { $0.contains("{") }) { return "declare each parameter in every path of the route" }
        let query = parts.drop { if case .text(let text) = $0 { !text.contains("?") } else { true } }
        let isSafe = Template(parts: query).texts.joined().utf8.allSatisfy {
            ASCIICharacterSet.urlSafe.contains($0) && $0 != UInt8(ascii: "#")
        }
        if !isSafe { return "percent-encode spaces and special characters in the query" }
        // A client could complete a dot segment with an empty or crafted value.
        let hasLoneDots = zip(parts, parts.dropFirst()).contains { part, next in
            if case .text(let text) = part, text.hasSuffix("/.") || text.hasSuffix("/..") { return true }
            if case .text(let text) = next, part == .variable(.rest) || part == .variable(.path) {
                return [".", ".."].contains(text.prefix { $0 != "/" && $0 != "?" })
            }
            return false
        }
        return hasLoneDots ? "do not put . or .. next to a placeholder" : nil
    }

    /// The path with a sample segment for each placeholder, and without its query.
    fileprivate var samplePath: String {
        let text = parts.reduce("") { text, part in
            switch part {
            case .text(let literal): text + literal
            case .variable: text + (text.hasSuffix("/") ? "a" : "/a")
            case .capture, .secret: text + "a"
            }
        }
        return String(text.prefix { $0 != "?" })
    }
}
