import HTTP
import Model
import Posix

/// How long a cached response may be reused (RFC 9111 section 4.2). All values are in milliseconds.
package struct CacheFreshness: Equatable {
    /// The age of the response when it arrived.
    var initialAge: Int64
    var lifetime: Int64
    /// How long the response may be served stale while it is being revalidated (RFC 5861 section 3).
    var staleWhileRevalidate: Int64 = 0
    /// How long the response may be served stale if the backend fails (RFC 5861 section 4), or nil if the route's
    /// `staleIfError` decides.
    var staleIfError: Int64? = 0
    /// Whether the response has `public` or `s-maxage`, so that it may also be served to requests with credentials.
    var isExplicitlyShared: Bool

    package init(initialAge: Int64 = 0, lifetime: Int64 = 0, isExplicitlyShared: Bool = false) {
        self.initialAge = initialAge
        self.lifetime = lifetime
        self.isExplicitlyShared = isExplicitlyShared
    }

    var isFreshOnArrival: Bool { initialAge < lifetime }
}

/// The settings of a route that supply what a response leaves open. Durations are in milliseconds.
struct CacheFreshnessRules {
    /// The freshness lifetime of a response without caching fields.
    let defaultLifetime: Int64
    let maxHeuristicLifetime: Int64
    let staleIfError: Int64
    let ignoresSetCookie: Bool

    init(_ policy: CachePolicy) {
        defaultLifetime = policy.lifetime.wholeMilliseconds
        maxHeuristicLifetime = policy.heuristicLifetime.wholeMilliseconds
        staleIfError = policy.staleIfError.wholeMilliseconds
        ignoresSetCookie = policy.ignoreSetCookie
    }

    /// Decides whether a response may be stored, and for how long (RFC 9111 sections 3 and 4.2).
    ///
    /// - Parameters:
    ///   - isPersonal: Whether the request identified its client by something that is not in the cache key.
    ///   - delay: The time from the request to its response.
    func freshness(
        of response: ResponseCachingFields, status: UInt16, isPersonal: Bool, delay: Nanoseconds, at now: WallTime
    ) throws(CacheRefusal) -> CacheFreshness {
        let directives = response.directives
        if directives.hasNoStore || response.targeted.hasNoStore { throw .noStore }
        if directives.isPrivate || response.targeted.isPrivate { throw .privateResponse }
        if !directives.isValid || response.targeted.hasNoCache && !response.isTargeted { throw .invalidHeader }
        if response.hasSetCookie, !ignoresSetCookie { throw .setCookie }
        if Self.concernsOneRequest(status) || directives.mustUnderstand && !Self.isHeuristicallyCacheable(status) {
            throw .status
        }
        guard let lifetime = lifetime(of: response, status: status, at: now) else {
            throw Self.isHeuristicallyCacheable(status) ? .noLifetime : .status
        }
        var freshness = CacheFreshness(
            initialAge: response.age(delay: delay), lifetime: lifetime,
            isExplicitlyShared: directives.isPublic || directives.sharedMaxAge != nil)
        if isPersonal, !freshness.isExplicitlyShared { throw .credentials }
        if !directives.mustRevalidate, !directives.hasNoCache {
            freshness.staleWhileRevalidate = 1000 * (directives.staleWhileRevalidate ?? 0)
            // `s-maxage` implies `proxy-revalidate`, and a lifetime of zero often marks a personal page. Only the
            // response itself can permit more.
            let routeDecides = directives.sharedMaxAge == nil && (lifetime > 0 || directives.isPublic)
            freshness.staleIfError = directives.staleIfError.map { 1000 * $0 } ?? (routeDecides ? nil : 0)
        }
        let staleUse = max(freshness.staleWhileRevalidate, freshness.staleIfError ?? staleIfError)
        guard response.hasEntityTag || freshness.initialAge < lifetime + staleUse else { throw .expired }
        return freshness
    }

    private func lifetime(of response: ResponseCachingFields, status: UInt16, at now: WallTime) -> Int64? {
        let (directives, date) = (response.directives, response.date ?? now.millisecondsSince1970 / 1000)
        let isCacheableByDefault = Self.isHeuristicallyCacheable(status)
        let expires = response.isTargeted ? nil : response.expires
        let stated =
            directives.sharedMaxAge ?? directives.maxAge
            ?? expires.map { min(max($0, date) - date, CacheDirectives.maxDeltaSeconds) }
        if directives.hasNoCache { return stated != nil || isCacheableByDefault ? 0 : nil }
        if let stated { return 1000 * stated }
        if response.hasPragmaNoCache || response.targeted.isPresent && !response.isTargeted { return nil }
        if maxHeuristicLifetime > 0, isCacheableByDefault || directives.isPublic, let modified = response.lastModified {
            // RFC 9111 section 4.2.2 suggests a tenth of the time since the last change.
            return min(max(date - modified, 0) / 10 * 1000, maxHeuristicLifetime)
        }
        // Errors are left out, because during a rollout an old server returns 404 for the new release's files.
        guard defaultLifetime > 0, isCacheableByDefault, status < 400, !directives.isPresent else { return nil }
        return defaultLifetime
    }

    /// Whether a status answers the headers or the client of one request, and so says nothing about the resource. RFC 6585
    /// forbids storing 428, 429, 431 and 511. Many servers answer an oversized header with 400.
    static func concernsOneRequest(_ status: UInt16) -> Bool {
        switch status {
        case 400, 408, 411, 412, 413, 416, 417, 421, 425, 428, 429, 431, 511: true
        case _: false
        }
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

extension Nanoseconds {
    var wholeMilliseconds: Int64 { Int64(count / 1_000_000) }
}
