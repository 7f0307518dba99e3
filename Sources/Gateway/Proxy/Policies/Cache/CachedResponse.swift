import Glibc
import HTTP
import Posix

/// The body of a cached response. Several responses can share one body, for example after revalidation.
package final class CachedBody: @unchecked Sendable {
    package let bytes: UnsafeRawBufferPointer

    /// Takes ownership of memory that was allocated with `malloc`.
    package init(_ base: UnsafeMutableRawPointer?, count: Int) {
        bytes = UnsafeRawBufferPointer(start: base, count: count)
    }

    deinit { free(UnsafeMutableRawPointer(mutating: bytes.baseAddress)) }
}

/// A growable buffer that collects a response body for the cache.
struct CachedBodyBuilder {
    private var base: UnsafeMutableRawPointer?
    private(set) var count = 0
    private(set) var capacity = 0

    /// Creates an empty buffer for a response body of `expected` bytes. Pass 0 if the length is unknown.
    init(expecting expected: Int) { reserve(expected) }

    private mutating func reserve(_ needed: Int) {
        if needed <= capacity { return }
        guard let larger = realloc(base, needed) else { return }
        (base, capacity) = (larger, needed)
    }

    /// Returns false if the body would exceed `limit` or memory cannot be allocated.
    mutating func append(_ bytes: UnsafeRawBufferPointer, limit: Int) -> Bool {
        guard let source = bytes.baseAddress, !bytes.isEmpty else { return true }
        guard count + bytes.count <= limit else { return false }
        if count + bytes.count > capacity {
            reserve(min(max(2 * capacity, count + bytes.count, 4096), limit))
        }
        guard let base, count + bytes.count <= capacity else { return false }
        (base + count).copyMemory(from: source, byteCount: bytes.count)
        count += bytes.count
        return true
    }

    /// Shrinks the buffer to fit and transfers its ownership to the returned body.
    mutating func finish() -> CachedBody {
        defer { (base, capacity) = (nil, 0) }
        return CachedBody(count == 0 ? base : realloc(base, count) ?? base, count: count)
    }

    func discard() { free(base) }
}

/// An immutable response in the cache. After eviction it stays alive for as long as a request is still sending it.
package final class CachedResponse: @unchecked Sendable {
    /// The status code, reason phrase and fields as the backend sent them, without the hop-by-hop fields.
    let head: UnsafeRawBufferPointer
    /// The positions of the fields in `head`, so that a cache hit does not have to parse it.
    let parsedFields: [HeaderField]
    let status: UInt16
    package let body: CachedBody
    let freshness: CacheFreshness
    private let arrivedAt: Instant
    /// Identifies the route and upstream that the response came from; see `CompiledCachePolicy.scope`.
    let scope: UInt64
    let forwardedURL: [UInt8]
    let coding: ContentCoding?
    let varyFields: [VaryField]
    /// The compression that was applied to the body before it was stored.
    let compression: ResponseCompressionDecision
    /// Whether the response was fetched from another node's cache instead of from the backend.
    let isFromPeer: Bool

    package init(
        head: [UInt8], status: UInt16, body: CachedBody, freshness: CacheFreshness, at now: Instant, scope: UInt64 = 0,
        forwardedURL: [UInt8] = [], coding: ContentCoding? = nil, varyFields: [VaryField] = [],
        compression: ResponseCompressionDecision = .none,
        isFromPeer: Bool = false
    ) {
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: head.count, alignment: 1)
        copy.copyBytes(from: head)
        self.head = UnsafeRawBufferPointer(copy)
        parsedFields = CachedHeadCodec.parseFields(of: self.head)
        self.status = status
        self.body = body
        self.freshness = freshness
        arrivedAt = now
        self.scope = scope
        self.forwardedURL = forwardedURL
        self.coding = coding
        self.varyFields = varyFields
        self.compression = compression
        self.isFromPeer = isFromPeer
    }

    deinit { head.deallocate() }

    /// The approximate memory use of the response, including its body and metadata.
    var byteCount: Int {
        let baseSize = head.count + parsedFields.capacity * MemoryLayout<HeaderField>.stride + body.bytes.count + 512
        return varyFields.reduce(baseSize + forwardedURL.capacity) { $0 + $1.byteCount }
    }

    /// Returns the current age in seconds (RFC 9111 section 4.2.3).
    func age(at now: Instant) -> Int64 {
        freshness.initialAge + Int64((now - arrivedAt).count / 1_000_000_000)
    }

    /// Returns the number of seconds for which the response stays fresh. The result is zero or negative once it is
    /// stale.
    func remainingFreshness(at now: Instant) -> Int64 { freshness.freshnessLifetime - age(at: now) }

    /// Whether the response is still fresh or within its `stale-while-revalidate` window (RFC 5861 section 3).
    func canServeWhileRevalidating(at now: Instant) -> Bool {
        remainingFreshness(at: now) + freshness.staleWhileRevalidate > 0
    }

    /// Returns the first value of a field. `name` must include the colon.
    func value(of name: StaticString) -> UnsafeRawBufferPointer? {
        let name = UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
        let value = HeadLineIterator.values(of: name, in: head).first { _ in true }
        return value.map { UnsafeRawBufferPointer(rebasing: head[$0.range]) }
    }

    func hasTag(_ tag: String) -> Bool {
        let tag = Array(tag.utf8)
        let names: [StaticString] = ["cache-tag:", "surrogate-key:"]
        return names.contains { name in
            let name = UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
            return HeadLineIterator.values(of: name, in: head).contains { value in
                head[value.range].split { $0 == .comma || $0.isWhitespace }.contains {
                    $0.elementsEqual(tag)
                }
            }
        }
    }

    /// Whether both responses match exactly the same requests, so that the newer one replaces the older.
    func isSameVariant(as other: CachedResponse) -> Bool {
        scope == other.scope && forwardedURL == other.forwardedURL && coding == other.coding
            && varyFields == other.varyFields
    }
}
