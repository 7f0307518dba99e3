import Posix

/// How long a cached response may be reused (RFC 9111 section 4.2). All values are in seconds.
package struct CacheFreshness: Equatable {
    /// The age of the response when it arrived.
    var initialAge: Int64
    var fresh: Int64
    /// How long the response may be served stale while it is being revalidated (RFC 5861 section 3).
    var whileRevalidating: Int64 = 0
    var ifError: Int64 = 0
    /// Whether the response has `public` or `s-maxage`, so that it may also be served to requests with credentials.
    var isShared: Bool

    package init(initialAge: Int64 = 0, fresh: Int64 = 0, isShared: Bool = false) {
        self.initialAge = initialAge
        self.fresh = fresh
        self.isShared = isShared
    }

    /// Decides whether a response may be stored, and for how long (RFC 9111 sections 3 and 4.2).
    ///
    /// - Parameters:
    ///   - hasCredentials: Whether the request identified its client.
    ///   - defaultLifetime: The freshness lifetime of a response that does not state one.
    ///   - now: The current time in seconds since the Unix epoch.
    /// - Returns: Nil if the response must not be stored or is already stale.
    static func of(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable,
        isPersonal: Bool,
        standard: Int64, now: Int64
    ) -> CacheFreshness? {
        guard head.traits.status >= 200, head.traits.status != 206, head.traits.status != 304,
            !head.isMended
        else {
            return nil
        }
        var (general, targeted, isTargeted) = (CacheDirectives(), CacheDirectives(), false)
        var (age, date, expires) = (Int64(0), now, Int64?.none)
        for index in 0..<head.fieldCount {
            let field = fields[index]
            func isNamed(_ name: StaticString) -> Bool { source.equals(field.name, name) }
            switch field.name.count {
            case 3 where isNamed("age"): age = CacheDirectives.seconds(field.value, source)
            case 4 where isNamed("date"): date = moment(field, source) ?? now
            case 4 where isNamed("vary"): if source.hasElement("*", in: field.value) { return nil }
            case 7 where isNamed("expires"): expires = moment(field, source) ?? .min
            case 10 where isNamed("set-cookie"): return nil
            case 13 where isNamed("cache-control"): general.take(field.value, of: source)
            case 17 where isNamed("cdn-cache-control") && !field.value.isEmpty:
                isTargeted = true
                targeted.take(field.value, of: source)
            case _: break
            }
        }
        // `CDN-Cache-Control` targets caches like this one and overrides `Cache-Control` and `Expires` (RFC 9213).
        let directives = isTargeted ? targeted : general
        let isShared = directives.isPublic || directives.sharedMaximumAge != nil
        guard !directives.forbidsStoring, !directives.needsValidation, isShared || !isPersonal else {
            return nil
        }
        let stated = directives.sharedMaximumAge ?? directives.maximumAge
        let byDate = isTargeted ? nil : expires.map { $0 == .min ? 0 : max($0 - date, 0) }
        let implied = isFinal(head.traits.status) ? standard : 0
        var lifetime = CacheFreshness(initialAge: max(age, now - date, 0), isShared: isShared)
        lifetime.fresh = min(stated ?? byDate ?? implied, CacheDirectives.longest)
        if !directives.forbidsStale {
            lifetime.whileRevalidating = directives.staleWhileRevalidate ?? 0
            lifetime.ifError = directives.staleIfError ?? 0
        }
        return lifetime.fresh > lifetime.initialAge ? lifetime : nil
    }

    private static func moment(_ field: HeaderField, _ source: UnsafeRawBufferPointer) -> Int64? {
        HTTPDate.seconds(in: UnsafeRawBufferPointer(rebasing: source[field.value.range]))
    }

    /// Whether a response with this status may be cached without explicit freshness information (RFC 9110 section
    /// 15.1).
    private static func isFinal(_ status: UInt16) -> Bool {
        switch status {
        case 200, 203, 204, 300, 301, 308, 404, 405, 410, 414, 501: true
        case _: false
        }
    }
}
