import HTTP
import Posix

/// The head of a response that may be stored, with what the cache has derived from it.
package struct CacheableHead {
    /// The result of `CachedHeadCodec.serialize`.
    var bytes: [UInt8]
    var status: UInt16
    var freshness: CacheFreshness
    var arrivedAt: Instant
    var selector = VariantSelector()
    var variantKey: [UInt8]
    var compression = ResponseCompressionDecision.none
    var isFromPeer = false

    /// Creates the head of a response that suits every request for the key of `fill`.
    package init(_ bytes: [UInt8], status: UInt16, _ freshness: CacheFreshness, of fill: CacheFill, at now: Instant) {
        self.bytes = bytes
        self.status = status
        self.freshness = freshness
        arrivedAt = now
        variantKey = selector.key(for: fill) ?? []
    }
}

/// An immutable response in the cache. After eviction it stays alive for as long as a request is still sending it.
package final class CachedResponse: CacheItem, IdentityHashable, @unchecked Sendable {
    /// The status code, reason phrase and fields as the backend sent them, without the hop-by-hop fields.
    let head: UnsafeRawBufferPointer
    /// The positions of the fields in `head`, so that a cache hit does not have to parse it.
    let parsedFields: [HeaderField]
    let status: UInt16
    package let body: CachedBody
    let freshness: CacheFreshness
    private let arrivedAt: Instant
    let selector: VariantSelector
    let variantKey: [UInt8]
    /// The hashes of the tags in `Cache-Tag` and `Surrogate-Key`. A collision only purges too much.
    let tags: [UInt64]
    let fillSequence: UInt64
    /// The coding that the gateway had negotiated with the client that fetched the response.
    let coding: ContentCoding?
    /// The compression that was applied to the body before it was stored.
    let compression: ResponseCompressionDecision
    /// Whether the response was fetched from another node's cache instead of from the backend.
    let isFromPeer: Bool

    init(_ accepted: CacheableHead, body: CachedBody, of fill: CacheFill) {
        head = UnsafeRawBufferPointer(allocateCopy(accepted.bytes))
        parsedFields = CachedHeadCodec.parseFields(of: head)
        status = accepted.status
        self.body = body
        freshness = accepted.freshness
        arrivedAt = accepted.arrivedAt
        selector = accepted.selector
        variantKey = accepted.variantKey
        tags = Self.tags(in: parsedFields, of: head)
        fillSequence = fill.sequence
        coding = fill.coding
        compression = accepted.compression
        isFromPeer = accepted.isFromPeer
        super.init(entryHash: fill.entry.entryHash)
    }

    deinit { head.deallocate() }

    private static func tags(in fields: [HeaderField], of head: UnsafeRawBufferPointer) -> [UInt64] {
        let lists = fields.filter {
            head.equalsIgnoringCase($0.name, "cache-tag") || head.equalsIgnoringCase($0.name, "surrogate-key")
        }
        return lists.flatMap { head[$0.value.range].split { $0 == .comma || $0.isWhitespace } }
            .map { StableHash.hash(UnsafeRawBufferPointer(rebasing: $0)) }
    }

    /// The approximate memory use of the response and its place in the cache. The body accounts for itself.
    var byteCount: Int {
        head.count + parsedFields.capacity * MemoryLayout<HeaderField>.stride + variantKey.count
            + 64 * selector.names.count + 160 * tags.count + 512
    }

    /// Returns the current age in milliseconds (RFC 9111 section 4.2.3).
    func age(at now: Instant) -> Int64 { freshness.initialAge + (now - arrivedAt).wholeMilliseconds }

    func isFresh(at now: Instant) -> Bool { age(at: now) < freshness.lifetime }

    /// Whether the response is still fresh or within its `stale-while-revalidate` window (RFC 5861 section 3).
    func canServeWhileRevalidating(at now: Instant) -> Bool {
        age(at: now) < freshness.lifetime + freshness.staleWhileRevalidate
    }

    /// Whether the response may be served in place of a backend's failure (RFC 5861 section 4).
    ///
    /// - Parameter window: The route's `staleIfError` in milliseconds.
    func canServeOnError(default window: Int64, at now: Instant) -> Bool {
        age(at: now) < freshness.lifetime + (freshness.staleIfError ?? window)
    }

    /// Returns the first value of a field.
    func value(of name: StaticString) -> UnsafeRawBufferPointer? {
        parsedFields.first { head.equalsIgnoringCase($0.name, name) }
            .map { UnsafeRawBufferPointer(rebasing: head[$0.value.range]) }
    }

    var hasValidators: Bool { value(of: "etag") != nil || value(of: "last-modified") != nil }

    /// Writes the conditional fields with which a backend revalidates this response (RFC 9111 section 4.3.1).
    func writeValidators(to output: inout HeadWriter) {
        if let etag = value(of: "etag") {
            output.write("If-None-Match: ")
            output.write(etag)
            output.write("\r\n")
        }
        if let lastModified = value(of: "last-modified") {
            output.write("If-Modified-Since: ")
            output.write(lastModified)
            output.write("\r\n")
        }
    }
}
