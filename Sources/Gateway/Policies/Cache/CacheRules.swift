import Posix

/// The compiled form of a route's `CachePolicy`.
struct CacheRules {
    /// One of the route's upstreams: its index in `RoutingTable.targets` and the hash of its name.
    private struct Target {
        var place: Int32
        var hash: UInt64
    }

    private let route: UInt64
    private let targets: UnsafeBufferPointer<Target>
    let objectBytes: Int
    /// The freshness lifetime, in seconds, of a response that does not state one.
    let standardLifetime: Int64
    /// The lowercase names of the request fields that are part of the cache key.
    private let headers: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The request fields that the gateway adds with a value specific to one client, such as its address.
    private let told: FieldNameSet
    private let hasQuery: Bool
    private let ignoresCookies: Bool
    let asksOtherNodes: Bool

    /// - Parameter targets: The indices of the route's upstreams in `RoutingTable.targets`.
    init(_ policy: CachePolicy, of route: Route, targets: [Int32], in memory: MemoryArena) {
        let behavior = route.behavior
        // The key settings are part of the scope, so that responses cached under different settings are never served.
        let key = "\(policy.key.query) \(policy.key.headers) \(policy.ignoreCookies)"
        // The codings are part of the scope, because nodes that fetch for each other must choose the same one.
        let codings = behavior.compression?.encodings ?? []
        self.route = StableHash.hash(
            "\(route.label) \(behavior.rewrite) \(behavior.requestHeaders) \(key) \(codings)")
        self.targets = memory.copy(
            zip(route.upstreams, targets).map { Target(place: $1, hash: StableHash.hash($0)) })
        objectBytes = policy.objectBytes
        standardLifetime = Int64(policy.lifetime.seconds)
        headers = memory.copy(policy.key.headers.map { memory.copy($0.lowercased()) })
        let own: [Template.Part] = [.variable(.client), .variable(.consumer), .variable(.requestId)]
        let lines = (behavior.requestHeaders.set + behavior.requestHeaders.add).filter { line in
            line.value.pieces.contains { own.contains($0) }
        }
        told = FieldNameSet(Self.toldOfAll + lines.map(\.name), in: memory)
        hasQuery = policy.key.query
        ignoresCookies = policy.ignoreCookies
        asksOtherNodes = policy.askOtherNodes
    }

    private static let toldOfAll = ["X-Real-IP", "X-Forwarded-For", "Forwarded", "X-Client-Certificate-Subject"]

    /// Whether the response's `Vary` or the route's cache key names a client-specific field that the gateway adds.
    /// Every client would then get its own variant.
    func isChosenByOwnField(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ access: AccessRules?
    ) -> Bool {
        func isOwn(_ name: ByteSlice, _ text: UnsafeRawBufferPointer) -> Bool {
            told.contains(name, of: text) || access?.statements.contains(name, of: text) == true
        }
        for name in headers where isOwn(ByteSlice(offset: 0, count: name.count), name) { return true }
        for index in 0..<head.fieldCount where source.equals(fields[index].name, "vary") {
            let list = fields[index].value
            var position = list.start
            while let element = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
                if isOwn(element, source) { return true }
            }
        }
        return false
    }

    /// Returns a hash that separates the cached responses of different routes and upstreams for the same URL.
    func scope(of target: Int32) -> UInt64 {
        targets.first { $0.place == target }.map { mix($0.hash ^ route) } ?? route
    }

    func settings(_ access: AccessRules?) -> CacheStorageSettings {
        CacheStorageSettings(
            objectBytes: objectBytes, standardLifetime: standardLifetime, headers: headers.map { Array($0) },
            credentialHeaders: access?.credentialHeaders ?? [], identityHeaders: access?.statements.lowercased ?? [])
    }

    /// Writes the primary cache key: scheme, authority, path and, if configured, the query.
    func writeKey(of facts: RequestVariables, to output: inout HeadWriter) {
        output.write(facts.isSecure ? "https://" : "http://")
        output.write(facts.authority)
        output.write(facts.path)
        if !hasQuery || !facts.hasQuery { return }
        output.write(UInt8(ascii: "?"))
        output.write(facts.query)
    }

    /// Whether a request field identifies the client: `Authorization`, `Cookie` unless ignored, or an identity field
    /// that is forwarded from a proxy.
    func isPersonal(_ field: HeaderField, _ headers: BackendHeaders, _ fields: borrowing FieldTable) -> Bool {
        let source = headers.source
        if field.known == .proxyStatement {
            return headers.forwards(field, fields) && !headers.trace.keeps(field)
                && ProxyAssertedField(field.name, of: source) == .identity
        }
        switch field.name.count {
        case 6: return !ignoresCookies && source.equals(field.name, "cookie")
        case 13: return source.equals(field.name, "authorization")
        case _: return false
        }
    }
}
