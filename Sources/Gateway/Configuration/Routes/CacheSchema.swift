import Model
import Posix

extension Schema where Value == CachePolicy? {
    static let cache = object(
        objectBytes, lifetime, key, ignoreCookies, askOtherNodes,
        make: { objectBytes, lifetime, key, ignoreCookies, askOtherNodes in
            CachePolicy(
                objectBytes: objectBytes, lifetime: lifetime, key: key, ignoreCookies: ignoreCookies,
                allowsPeerFetch: askOtherNodes)
        }
    ).orShorthand(.boolean) { $0 ? CachePolicy() : nil }.map(write: { _ in "false" }) { $0 }

    private static var objectBytes: SchemaField<Int> {
        .optional(
            "objectBytes", .size(1...(1 << 30)), default: CachePolicy.defaultObjectBytes,
            "Largest response body to cache."
        ).example("\"10MB\"")
    }

    private static var lifetime: SchemaField<Nanoseconds> {
        .optional(
            "lifetime", .duration(from: .zero, to: .seconds(31_536_000)), default: .zero,
            "How long to cache responses that have neither Cache-Control nor Expires. Default: do not cache them."
        ).example("\"10m\"")
    }

    private static var key: SchemaField<CachePolicy.Key> {
        .optional(
            "key", .cacheKey, default: CachePolicy.Key(),
            "What the cache key includes in addition to scheme, host and path."
        ).example("{ query: false }")
    }

    private static var ignoreCookies: SchemaField<Bool> {
        .optional(
            "ignoreCookies", .boolean, default: false,
            "Use the cache for requests with cookies, even if the response is not marked as public."
        ).example("true")
    }

    private static var askOtherNodes: SchemaField<Bool> {
        .optional(
            "askOtherNodes", .boolean, default: true,
            "Refetch an expired response through the node that owns its URL. If false, each node asks the backend."
        ).example("false")
    }
}

extension Schema where Value == CachePolicy.Key {
    fileprivate static let cacheKey = object(
        .optional("query", Schema<Bool>.boolean, default: true, "Include the query string in the cache key.")
            .example("false"),
        .optional(
            "headers", Schema<[String]>.array(of: .headerName().distinct(), count: 0...8), default: [],
            "Request headers to include in the cache key, in addition to those that the response lists in Vary."
        ).example("[\"X-Tenant\"]"),
        make: { query, headers in CachePolicy.Key(query: query, headers: headers) })
}
