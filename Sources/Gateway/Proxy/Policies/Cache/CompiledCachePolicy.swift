import HTTP
import Model
import Posix

/// The compiled form of a route's `CachePolicy`.
struct CompiledCachePolicy {
    /// One of the route's upstreams: its index in `RoutingTable.targets` and the hash of its name.
    private struct Target {
        var index: Int32
        var hash: UInt64
    }

    private let routeHash: UInt64
    private let targets: UnsafeBufferPointer<Target>
    let maxObjectBytes: Int
    /// The freshness lifetime, in seconds, of a response that does not state one.
    let defaultLifetime: Int64
    /// The lowercase names of the request fields that are part of the cache key.
    private let keyHeaders: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The request fields that the gateway adds with a value specific to one client, such as its address.
    private let clientSpecificFields: FieldNameSet
    private let keyIncludesQuery: Bool
    private let ignoresCookies: Bool
    let allowsPeerFetch: Bool

    /// Compiles the cache policy of a route.
    ///
    /// - Parameter targets: The indices of the route's upstreams in `RoutingTable.targets`.
    init(_ policy: CachePolicy, of route: Route, targets: [Int32], in arena: MemoryArena) {
        let behavior = route.behavior
        routeHash = Self.hash(of: route, policy)
        self.targets = arena.copy(
            zip(route.upstreams, targets).map { Target(index: $1, hash: StableHash.hash($0)) })
        maxObjectBytes = policy.objectBytes
        defaultLifetime = Int64(policy.lifetime.seconds)
        keyHeaders = arena.copy(policy.key.headers.map { arena.copy($0.lowercased()) })
        let clientVariables: [Template.Part] = [.variable(.client), .variable(.consumer), .variable(.requestId)]
        let lines = (behavior.requestHeaders.set + behavior.requestHeaders.add).filter { line in
            line.value.parts.contains { clientVariables.contains($0) }
        }
        clientSpecificFields = FieldNameSet(Self.builtInClientFields + lines.map(\.name), in: arena)
        keyIncludesQuery = policy.key.query
        ignoresCookies = policy.ignoreCookies
        allowsPeerFetch = policy.allowsPeerFetch
    }

    /// Hashes the route settings that shape a cached response, so that responses stored under other settings are not
    /// served. Nodes compare the result when they fetch from each other's caches, so it must not depend on the names of
    /// Swift types.
    private static func hash(of route: Route, _ policy: CachePolicy) -> UInt64 {
        func words(of lines: [HeaderLine]) -> [[String]] {
            lines.map { line in
                [line.name]
                    + line.value.parts.map { part in
                        switch part {
                        case .text(let text): "=" + text
                        case .variable(let variable): variable.rawValue
                        case .capture(let capture): capture.description
                        }
                    }
            }
        }
        let (rewrite, edits) = (route.behavior.rewrite, route.behavior.requestHeaders)
        let paths = [rewrite.prefix, rewrite.path].map { HeaderLine(name: "", value: $0 ?? Template("")) }
        let codings = (route.behavior.compression?.encodings ?? []).map { "\($0)" }
        return StableHash.hash(
            "\(route.label) \(words(of: paths)) \([rewrite.host]) \(words(of: edits.set)) \(words(of: edits.add)) "
                + "\(edits.remove) \(edits.keep) \(policy.key.query) \(policy.key.headers) \(policy.ignoreCookies) "
                + "\(codings)")
    }

    private static let builtInClientFields = [
        "X-Real-IP", "X-Forwarded-For", "Forwarded", "X-Client-Certificate-Subject",
    ]

    /// Whether the response's `Vary` or the route's cache key names a client-specific field that the gateway adds.
    /// Every client would then get its own variant.
    func variesByClient(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ access: RouteAuthRules?
    ) -> Bool {
        func isClientSpecific(_ name: HeadByteRange, _ text: UnsafeRawBufferPointer) -> Bool {
            clientSpecificFields.contains(name, of: text) || access?.identityFields.contains(name, of: text) == true
        }
        for name in keyHeaders where isClientSpecific(HeadByteRange(offset: 0, count: name.count), name) { return true }
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "vary") {
            let list = fields[index].value
            var position = list.start
            while let element = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
                if isClientSpecific(element, source) { return true }
            }
        }
        return false
    }

    /// Returns a hash that separates the cached responses of different routes and upstreams for the same URL.
    func scope(of target: Int32) -> UInt64 {
        targets.first { $0.index == target }.map { mix($0.hash ^ routeHash) } ?? routeHash
    }

    func storageSettings(_ access: RouteAuthRules?) -> RouteCacheStorageSettings {
        RouteCacheStorageSettings(
            maxObjectBytes: maxObjectBytes, defaultLifetime: defaultLifetime, keyHeaders: keyHeaders.map { Array($0) },
            credentialHeaders: access?.credentialHeaders ?? [], identityHeaders: access?.identityFields.lowercased ?? []
        )
    }

    /// Writes the primary cache key: scheme, authority, path and, if configured, the query.
    func writeKey(of variables: RequestVariables, to output: inout HeadWriter) {
        output.write(variables.isSecure ? "https://" : "http://")
        output.write(variables.authority)
        output.write(variables.path)
        if !keyIncludesQuery || !variables.hasQuery { return }
        output.write(UInt8(ascii: "?"))
        output.write(variables.query)
    }

    /// Whether a request field identifies the client: `Authorization`, `Cookie` unless ignored, or an identity field
    /// that is forwarded from a proxy.
    func isCredential(_ field: HeaderField, _ headers: BackendRequestHeaders, _ fields: borrowing HeaderFieldTable)
        -> Bool
    {
        let source = headers.source
        if field.known == .proxyAsserted {
            return headers.forwards(field, fields) && !headers.trace.preserves(field)
                && ProxyAssertedField(field.name, of: source) == .identity
        }
        switch field.name.count {
        case 6: return !ignoresCookies && source.equalsIgnoringCase(field.name, "cookie")
        case 13: return source.equalsIgnoringCase(field.name, "authorization")
        case _: return false
        }
    }
}
