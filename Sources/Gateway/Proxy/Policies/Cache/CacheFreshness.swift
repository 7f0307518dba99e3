import HTTP
import Posix

/// How long a cached response may be reused (RFC 9111 section 4.2). All values are in seconds.
package struct CacheFreshness: Equatable {
    /// The age of the response when it arrived.
    var initialAge: Int64
    var freshnessLifetime: Int64
    /// How long the response may be served stale while it is being revalidated (RFC 5861 section 3).
    var staleWhileRevalidate: Int64 = 0
    var staleIfError: Int64 = 0
    /// Whether the response has `public` or `s-maxage`, so that it may also be served to requests with credentials.
    var isExplicitlyShared: Bool

    package init(initialAge: Int64 = 0, freshnessLifetime: Int64 = 0, isExplicitlyShared: Bool = false) {
        self.initialAge = initialAge
        self.freshnessLifetime = freshnessLifetime
        self.isExplicitlyShared = isExplicitlyShared
    }

    /// Decides whether a response may be stored, and for how long (RFC 9111 sections 3 and 4.2).
    ///
    /// - Parameters:
    ///   - hasCredentials: Whether the request identified its client.
    ///   - defaultLifetime: The freshness lifetime of a response that does not state one.
    ///   - now: The current time in seconds since the Unix epoch.
    /// - Returns: Nil if the response must not be stored or is already stale.
    static func evaluate(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        hasCredentials: Bool,
        defaultLifetime: Int64, now: Int64
    ) -> CacheFreshness? {
        guard head.traits.status >= 200, head.traits.status != 206, head.traits.status != 304,
            !head.isRepaired
        else {
            return nil
        }
        var (general, targeted, isTargeted) = (CacheDirectives(), CacheDirectives(), false)
        var (age, date, expires) = (Int64(0), now, Int64?.none)
        for index in 0..<head.fieldCount {
            let field = fields[index]
            func isNamed(_ name: StaticString) -> Bool { source.equalsIgnoringCase(field.name, name) }
            switch field.name.count {
            case 3 where isNamed("age"): age = CacheDirectives.deltaSeconds(field.value, source)
            case 4 where isNamed("date"): date = parseDate(field, source) ?? now
            case 4 where isNamed("vary"): if source.hasElement("*", in: field.value) { return nil }
            case 7 where isNamed("expires"): expires = parseDate(field, source) ?? .min
            case 10 where isNamed("set-cookie"): return nil
            case 13 where isNamed("cache-control"): general.parse(field.value, of: source)
            case 17 where isNamed("cdn-cache-control") && !field.value.isEmpty:
                isTargeted = true
                targeted.parse(field.value, of: source)
            case _: break
            }
        }
        // `CDN-Cache-Control` targets caches like this one and overrides `Cache-Control` and `Expires` (RFC 9213).
        let directives = isTargeted ? targeted : general
        let isExplicitlyShared = directives.isPublic || directives.sharedMaxAge != nil
        guard !directives.forbidsStoring, !directives.needsValidation, isExplicitlyShared || !hasCredentials else {
            return nil
        }
        let maxAge = directives.sharedMaxAge ?? directives.maxAge
        let expiresLifetime = isTargeted ? nil : expires.map { $0 == .min ? 0 : max($0 - date, 0) }
        let heuristicLifetime = isHeuristicallyCacheable(head.traits.status) ? defaultLifetime : 0
        var freshness = CacheFreshness(initialAge: max(age, now - date, 0), isExplicitlyShared: isExplicitlyShared)
        freshness.freshnessLifetime = min(
            maxAge ?? expiresLifetime ?? heuristicLifetime, CacheDirectives.maxDeltaSeconds)
        if !directives.forbidsStale {
            freshness.staleWhileRevalidate = directives.staleWhileRevalidate ?? 0
            freshness.staleIfError = directives.staleIfError ?? 0
        }
        return freshness.freshnessLifetime > freshness.initialAge ? freshness : nil
    }

    private static func parseDate(_ field: HeaderField, _ source: UnsafeRawBufferPointer) -> Int64? {
        HTTPDate.seconds(in: UnsafeRawBufferPointer(rebasing: source[field.value.range]))
    }

    /// Whether a response with this status may be cached without explicit freshness information (RFC 9110 section
    /// 15.1).
    private static func isHeuristicallyCacheable(_ status: UInt16) -> Bool {
        switch status {
        case 200, 203, 204, 300, 301, 308, 404, 405, 410, 414, 501: true
        case _: false
        }
    }
}
