import Glibc
import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Tests the response cache without sockets.
@Suite struct ResponseCacheTests {
    private static let limit = 1 << 20

    private static func lookUp(
        _ cache: ResponseCache, _ lookup: CacheLookupRequest, _ head: RequestHead, _ message: Message, at now: Instant
    ) -> CacheLookupResult {
        withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 1) { buffer in
            var headers = BackendRequestHeaders(
                head, of: UnsafeRawBufferPointer(message.bytes), .example, headBuffer: buffer)
            return cache.lookUp(lookup, &headers, message.fields, at: now)
        }
    }

    /// Looks up, invalidates and purges responses of random size in random order. Together they are ten times the
    /// cache's capacity.
    @Test(arguments: [1, 2, 3] as [UInt64])
    func accountingMatchesContents(seed: UInt64) throws {
        let cache = ResponseCache(memoryLimit: Self.limit, seed: seed)
        var random = RandomSource(seed: seed)
        let message = Message("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        let head = try message.requestHead()
        let now = Instant.now()
        let sizes = (0..<2000).map { _ in Int(random.below(10_000)) }

        func withKey<Result>(_ number: Int, _ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
            try Array("/\(number % 50)/\(number)".utf8).withUnsafeBytes(body)
        }
        func lookUp(_ number: Int, mayFill: Bool) -> CacheLookupResult {
            withKey(number) { key in
                let lookup = CacheLookupRequest(key: key, hash: cache.hash(key), path: key, mayFill: mayFill)
                return Self.lookUp(cache, lookup, head, message, at: now)
            }
        }

        var (peakBytes, mismatches) = (0, 0)
        for _ in 0..<30_000 {
            let number = Int(random.below(2000))
            switch lookUp(number, mayFill: true) {
            case .hit(let response): if response.body.bytes.count != sizes[number] { mismatches += 1 }
            case .fetchFromBackend(let fill, _):
                let body = CachedBody(malloc(sizes[number]), count: sizes[number])
                let response = CachedResponse(
                    head: Array("200 OK\r\n".utf8), status: 200, body: body,
                    freshness: CacheFreshness(freshnessLifetime: 60),
                    at: now)
                // Some responses are not cacheable.
                _ = cache.finish(fill, with: random.below(20) == 0 ? nil : response, at: now)
            case .fetchFromPeer, .locked, .waiting, .pass: mismatches += 1
            }
            peakBytes = max(peakBytes, cache.byteCount)
            if random.below(100) == 0 { withKey(Int(random.below(2000))) { cache.invalidate($0, at: now) } }
            if random.below(1000) == 0 { cache.purge(.path("/\(random.below(50))", host: nil)) }
        }
        #expect(mismatches == 0)
        #expect(peakBytes <= Self.limit && peakBytes > Self.limit * 9 / 10)

        var (responseCount, bytes) = (0, 0)
        for number in sizes.indices {
            guard case .hit(let response) = lookUp(number, mayFill: false) else { continue }
            responseCount += 1
            bytes += response.body.bytes.count
        }
        #expect(responseCount == cache.responseCount && bytes < cache.byteCount && bytes > Self.limit / 2)
        for number in sizes.indices { withKey(number) { cache.invalidate($0, at: now) } }
        #expect(cache.responseCount == 0)
        cache.purge(.path("/", host: nil))
        #expect(cache.byteCount == 0)
    }

    /// The client of the request that holds the cache lock may have stopped reading.
    @Test func cacheLockExpiresForSlowFill() throws {
        let cache = ResponseCache()
        let message = Message("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        let head = try message.requestHead()
        let start = Instant.now()
        func fetches(after delay: Nanoseconds) -> Bool {
            let result = Array("/".utf8).withUnsafeBytes { key in
                let lookup = CacheLookupRequest(key: key, hash: cache.hash(key))
                return Self.lookUp(cache, lookup, head, message, at: start + delay)
            }
            guard case .fetchFromBackend = result else { return false }
            return true
        }
        let delays: [Nanoseconds] = [.zero, .seconds(4), .seconds(5), .seconds(6)]
        let fetched = delays.map { fetches(after: $0) }
        #expect(fetched == [true, false, true, false])
    }

    /// All nodes choose the same owner for a key, and removing a node reassigns only the keys that it owned.
    @Test func keyOwnershipIsConsistentAndBalanced() {
        let keys = (0..<3000).map { mix($0) }
        let owners = keys.map { CacheOwnerMap.owner(of: $0, among: [1, 2, 3]) }
        #expect(owners == keys.map { CacheOwnerMap.owner(of: $0, among: [3, 1, 2]) })
        for node in 1...3 as ClosedRange<UInt64> { #expect(800...1200 ~= owners.count { $0 == node }) }
        for (key, owner) in zip(keys, owners) where owner != 2 {
            #expect(CacheOwnerMap.owner(of: key, among: [1, 3]) == owner)
        }
    }

    @Test(arguments: [
        "", "0123456789abcdef0123456789abcde", "0123456789ABCDEF0123456789abcdef", "+123456789abcdef0123456789abcdef",
    ])
    func rejectsMalformedPeerFetchRequirements(text: String) {
        func requirements(_ text: String) -> PeerCacheFetchConditions? {
            Array(text.utf8).withUnsafeBytes { PeerCacheFetchConditions($0) }
        }
        #expect(requirements(text) == nil)
        #expect(
            requirements("0123456789abcdef0000000000000010")
                == PeerCacheFetchConditions(scope: 0x0123_4567_89ab_cdef, purgeCount: 16))
    }
}
