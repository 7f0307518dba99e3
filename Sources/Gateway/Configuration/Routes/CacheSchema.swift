import Model
import Posix

extension Schema where Value == CachePolicy? {
    static let cache = object(
        objectBytes, lifetime, heuristicLifetime, staleIfError, key, ignoreCookies, ignoreSetCookie, askOtherNodes,
        make: {
            objectBytes, lifetime, heuristicLifetime, staleIfError, key, ignoreCookies, ignoreSetCookie, askOtherNodes
            in
            CachePolicy(
                objectBytes: objectBytes, lifetime: lifetime, heuristicLifetime: heuristicLifetime,
                staleIfError: staleIfError, key: key, ignoreCookies: ignoreCookies, ignoreSetCookie: ignoreSetCookie,
                allowsPeerFetch: askOtherNodes)
        }
    ).orShorthand(.boolean) { $0 ? CachePolicy() : nil }.map(write: { _ in "false" }) { $0 }

    private static var objectBytes: SchemaField<Int> {
        .optional(
            "objectBytes", .size(1...(1 << 30)), default: CachePolicy.defaultObjectBytes, parts: .allowed,
            "Largest response body to cache."
        ).example("\"10MB\"")
    }

    private static var lifetime: SchemaField<Nanoseconds> {
        .optional(
            "lifetime", .duration(from: .zero, to: .seconds(31_536_000)), default: .zero, parts: .allowed,
            "How long to cache responses that have neither Cache-Control nor Expires. Default: do not cache them."
        ).example("\"10m\"")
    }

    private static var heuristicLifetime: SchemaField<Nanoseconds> {
        .optional(
            "heuristicLifetime", .duration(from: .zero, to: .seconds(31_536_000)), default: .zero, parts: .allowed,
            "Cache responses that state no lifetime for a tenth of the time since Last-Modified, up to this long."
        ).example("\"1h\"")
    }

    private static var staleIfError: SchemaField<Nanoseconds> {
        .optional(
            "staleIfError", .duration(from: .zero, to: .seconds(31_536_000)), default: .zero, parts: .allowed,
            "How long to serve an expired response while the backend fails, unless its Cache-Control says otherwise."
        ).example("\"1h\"")
    }

    private static var key: SchemaField<CachePolicy.Key> {
        .optional(
            "key", .cacheKey, default: CachePolicy.Key(), parts: .allowed,
            "What the cache key includes in addition to scheme, host and path."
        ).example("{ query: false }")
    }

    private static var ignoreCookies: SchemaField<CachePolicy.IgnoredCookies> {
        .optional(
            "ignoreCookies", .ignoredCookies, default: .named([]), parts: .allowed,
            "Cookies with which a request still gets responses that are not marked as public. true: all cookies."
        ).example("[\"_ga*\", \"consent\"]")
    }

    private static var ignoreSetCookie: SchemaField<Bool> {
        .optional(
            "ignoreSetCookie", .boolean, default: false, parts: .allowed,
            "Cache responses despite Set-Cookie, and remove that header from those that are cached."
        ).example("true")
    }

    private static var askOtherNodes: SchemaField<Bool> {
        .optional(
            "askOtherNodes", .boolean, default: true, parts: .allowed,
            "Refetch an expired response through the node that owns its URL. If false, each node asks the backend."
        ).example("false")
    }
}

extension Schema where Value == CachePolicy.Key {
    fileprivate static let cacheKey = object(
        .optional(
            "query", Schema<Bool>.boolean, default: true, parts: .allowed, "Include the query string in the cache key."
        )
        .example("false"),
        .optional(
            "headers", Schema<[String]>.array(of: .headerName().distinct(), count: 0...8), default: [], parts: .allowed,
            "Request headers to include in the cache key, in addition to those that the response lists in Vary."
        ).example("[\"X-Tenant\"]"),
        .optional(
            "ignoreQuery", .ignoredNames, default: [], parts: .allowed,
            "Query parameters to leave out of the cache key. Backends still get them."
        ).example("[\"utm_*\", \"gclid\"]"),
        make: { query, headers, ignoreQuery in CachePolicy.Key(query: query, headers: headers, ignoreQuery: ignoreQuery)
        }
    ).rule(
        at: "ignoreQuery", { $0.query || $0.ignoreQuery.isEmpty },
        message: "has no effect, because query: false already leaves out all parameters",
        hint: "remove one of the two keys")
}

extension Schema where Value == CachePolicy.IgnoredCookies {
    fileprivate static let ignoredCookies: Schema = {
        let names = Schema<[String]>.ignoredNames
        return Schema(
            .shorthand(Schema<Bool>.boolean.shape, full: names.shape), write: { $0 == .all ? "true" : "false" }
        ) { node, reader in
            guard names.shape.accepts(node.content) else {
                return Schema<Bool>.boolean.read(node, &reader).map { $0 ? .all : .named([]) }
            }
            return names.read(node, &reader).map { .named($0) }
        }
    }()
}

extension Schema where Value == [String] {
    fileprivate static let ignoredNames = array(of: ignoredName.distinct(), count: 0...64)

    private static let ignoredName = Schema<String>.text("a name such as \"gclid\", or \"utm_*\" for a prefix") {
        text throws(SchemaValueError) in
        let name = text.hasSuffix("*") ? text.utf8.dropLast() : text.utf8[...]
        guard 1...128 ~= name.count, name.allSatisfy({ 0x21...0x7e ~= $0 && !"*=&;,".utf8.contains($0) }) else {
            throw SchemaValueError(
                message: "is not the name of a parameter or cookie",
                hint: "use 1 to 128 visible ASCII characters without = & ; or a comma, and * only at the end")
        }
        return text
    }
}
