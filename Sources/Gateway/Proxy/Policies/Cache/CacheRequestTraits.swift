import HTTP
import Model

/// The traits that decide how a GET or HEAD request may use the cache, judged by the request as the backend gets it.
struct CacheRequestTraits {
    /// Something that identifies the client.
    enum Credential {
        case field(name: HeadByteRange)
        case consumer
        case certificate
        /// A credential that the route's `requestHeaders` derive from the request.
        case addedField
    }

    /// A credential that is not part of the cache key. The request then shares only responses that are marked public.
    var personalCredential: Credential?
    /// Whether the request has any credential, even one that is part of the cache key.
    var hasCredentials = false
    var hasRange = false
    /// Whether the client asks for a 304.
    var isRevalidation = false
    /// Whether the request has a condition that only the backend can evaluate (RFC 9111 section 4.3.2).
    var hasPrecondition = false
    /// Whether a field may make the backend respond as to another method.
    var overridesMethod = false

    fileprivate mutating func add(_ credential: Credential, isInKey: Bool = false) {
        hasCredentials = true
        if !isInKey { personalCredential = personalCredential ?? credential }
    }
}

extension CompiledCachePolicy {
    /// - Parameter sticky: The upstream's sticky sessions, whose cookie names a backend and not a client.
    func traits(
        of headers: BackendRequestHeaders, _ fields: borrowing HeaderFieldTable, hasConsumer: Bool,
        sticky: StickySessionTable? = nil
    )
        -> CacheRequestTraits
    {
        let source = headers.source
        var (traits, isConsumerInKey) = (CacheRequestTraits(), false)
        for index in 0..<headers.head.fieldCount {
            let field = fields[index]
            if let conditional = ConditionalField(field.name, of: source) {
                guard headers.forwards(field, fields) else { continue }
                switch conditional {
                case .range: traits.hasRange = true
                case .ifNoneMatch, .ifModifiedSince: traits.isRevalidation = true
                case .ifMatch, .ifUnmodifiedSince: traits.hasPrecondition = true
                case .ifRange: break
                }
            } else if isCredential(field, headers, sticky) {
                let isInKey = keyHeaders.contains { source.equalsIgnoringCase(field.name, $0) }
                if isInKey, credentialFields.contains(field.name, of: source) { isConsumerInKey = true }
                if headers.forwards(field, fields) { traits.add(.field(name: field.name), isInKey: isInKey) }
            } else if methodOverrideFields.contains(field.name, of: source), headers.forwards(field, fields) {
                traits.overridesMethod = true
            }
        }
        if hasConsumer { traits.add(.consumer, isInKey: isConsumerInKey) }
        if !headers.context.identity.isEmpty { traits.add(.certificate) }
        if addsCredentials { traits.add(.addedField) }
        return traits
    }

    /// Whether a request field identifies the client: a password, token or key, a cookie that is not ignored, or an
    /// identity field from a proxy.
    private func isCredential(_ field: HeaderField, _ headers: BackendRequestHeaders, _ sticky: StickySessionTable?)
        -> Bool
    {
        let source = headers.source
        if credentialFields.contains(field.name, of: source) { return true }
        if field.known == .proxyAsserted {
            return !headers.trace.preserves(field) && ProxyAssertedField(field.name, of: source) == .identity
        }
        guard source.equalsIgnoringCase(field.name, "cookie") else {
            // An application may take its token in a header that the gateway file never names.
            return field.known == .unknown
                && CredentialMask.suggestsCredential(UnsafeRawBufferPointer(rebasing: source[field.name.range]))
        }
        if ignoresAllCookies { return false }
        var hasCookie = ignoredCookies.isEmpty && sticky == nil && splitCookiePrefix == nil
        if !hasCookie {
            let list = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            ignoredCookies.forEachKeptPair(in: list, separator: .semicolon) {
                hasCookie = hasCookie || sticky?.isOwn(cookie: $0) != true && !isOwnSplitCookie($0)
            }
        }
        return hasCookie
    }

    /// A route may split by the application's own session cookie, so the value must be one of the gateway's.
    private func isOwnSplitCookie(_ pair: UnsafeRawBufferPointer) -> Bool {
        guard let prefix = splitCookiePrefix, pair.starts(with: prefix) else { return false }
        let token: StickyToken? = StickyToken(UnsafeRawBufferPointer(rebasing: pair.dropFirst(prefix.count)))
        return token.map { WeightedSplit.isOwn(clientID: $0.number) } ?? false
    }
}
