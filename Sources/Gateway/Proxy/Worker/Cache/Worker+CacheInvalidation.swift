import HTTP
import Posix

/// Invalidation by unsafe requests (RFC 9111 section 4.4). It applies on all routes, because a route for changes often
/// has other settings than the one that caches the same URL.
extension Worker where E: ~Copyable {
    /// Saves the location of a request that may change its resource, because the head is gone when the response comes.
    @inline(__always)
    mutating func prepareCacheInvalidation(_ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>) {
        switch parsed.head.traits.method {
        case .post, .put, .delete, .patch, .other: saveCacheLocation(parsed, request)
        case .get, .head, .options, .connect, .trace: break
        }
    }

    @inline(never)
    private mutating func saveCacheLocation(_ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.cacheStatus == .none, !request.pointee.isGRPC else { return }
        let (head, bytes) = (parsed.head, parsed.bytes)
        var output = HeadWriter(scratch.response)
        CacheLocation.write(
            UnsafeRawBufferPointer(rebasing: bytes[head.host.range]), path: head.normalizedPath(of: bytes, fields),
            query: head.hasQuery ? UnsafeRawBufferPointer(rebasing: bytes[head.query.range]) : .empty, to: &output)
        // A URL that does not fit here is too long for a cache key as well.
        guard let count = output.count else { return }
        let location = buffers.acquire(copying: UnsafeRawBufferPointer(rebasing: scratch.response[..<count]))
        cacheContexts[request].initialize(to: CacheContext(location: location))
        request.pointee.cacheStatus = .unsafe
    }

    func invalidateAfterUnsafeRequest(
        _ request: UnsafeMutablePointer<Request>, _ head: ResponseHead, _ source: UnsafeRawBufferPointer
    ) {
        guard head.traits.status < 400 else { return }
        let location = CacheLocation(cacheContexts[request].pointee.location.bytes)
        options.cache.invalidate(location, at: now)
        // The target of a redirect, such as the home page after a login, has rarely changed.
        guard head.traits.status < 300, request.pointee.plan?.pointee.rewrite == nil else { return }
        // The URL in the response may belong to another part on the same host.
        if request.pointee.plan?.pointee.features.contains(.confined) == true { return }
        for index in 0..<head.fieldCount {
            let (name, value) = (fields[index].name, fields[index].value)
            guard source.equalsIgnoringCase(name, "location") || source.equalsIgnoringCase(name, "content-location"),
                let url = LocationHeaderURL(UnsafeRawBufferPointer(rebasing: source[value.range])),
                url.authority.isEmpty || url.hasHost(location.host)
            else { continue }
            let target = String(decoding: url.path.prefix { $0 != UInt8(ascii: "#") }, as: UTF8.self)
            CacheLocation.with(host: location.host, target: target) { options.cache.invalidate($0, at: now) }
        }
    }

    mutating func endCacheInvalidation(_ request: UnsafeMutablePointer<Request>) {
        let context = cacheContexts[request]
        // A backend may have made the change even though its response never came.
        if context.pointee.backendStatus == 0, request.pointee.exchange.failure?.leavesEffectUnknown == true {
            options.cache.invalidate(CacheLocation(context.pointee.location.bytes), at: now)
        }
        buffers.release(&context.pointee.location)
    }
}

extension LocalResponse {
    fileprivate var leavesEffectUnknown: Bool {
        switch self {
        case .backendLost, .malformedResponse, .responseTimeout, .totalTimeout, .addressMoved, .clientGone: true
        case _: false
        }
    }
}
