import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Tests the response cache without sockets.
@Suite struct ResponseCacheTests {
    private static let limit = 1 << 20

    /// A cache with the operations of a worker.
    private struct Driver {
        let cache: ResponseCache
        private let message = Message("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        private let head: RequestHead
        private let body = [UInt8](repeating: 0, count: limit)
        var now = Instant.now()

        init(_ cache: ResponseCache = ResponseCache(memoryLimit: limit)) throws {
            self.cache = cache
            head = try message.requestHead()
        }

        func lookUp(_ path: String, host: String = "", query: String = "", isFiltered: Bool = false)
            -> CacheLookupResult
        {
            Array("\(host)\(path)\(query)\(isFiltered)".utf8).withUnsafeBytes { key in
                withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 1) { buffer in
                    let (pathStart, queryStart) = (host.utf8.count, host.utf8.count + path.utf8.count)
                    var lookup = CacheLookupRequest(
                        key: key, hash: cache.hash(key), host: .init(rebasing: key[..<pathStart]),
                        path: .init(rebasing: key[pathStart..<queryStart]),
                        query: .init(rebasing: key[queryStart...].prefix(query.utf8.count)),
                        variantBuffer: .init(rebasing: buffer[512...]))
                    lookup.isQueryFiltered = isFiltered
                    var headers = BackendRequestHeaders(
                        head, of: UnsafeRawBufferPointer(message.bytes), .example,
                        headBuffer: .init(rebasing: buffer[..<512]))
                    return cache.lookUp(lookup, &headers, message.fields, at: now)
                }
            }
        }

        func startFill(_ path: String) throws -> CacheFill {
            guard case .fetchFromBackend(let fill, _) = lookUp(path) else { throw CacheRefusal.request }
            return fill
        }

        func append(_ count: Int, to fill: CacheFill, isComplete: Bool, tag: String = "") throws -> CachedResponse? {
            fill.accepted = CacheableHead(
                Array("200 OK\r\nCache-Tag: \(tag)\r\n".utf8), status: 200, CacheFreshness(lifetime: 60_000), of: fill,
                at: now)
            return try body.prefix(count).withUnsafeBytes {
                try cache.append($0, isComplete: isComplete, to: fill, limit: limit, at: now)
            }
        }

        func complete(_ fill: CacheFill, bytes: Int = 1, tag: String = "") throws {
            let response = try #require(try append(bytes, to: fill, isComplete: true, tag: tag))
            _ = cache.finish(fill, .response(response), at: now)
        }

        /// Returns the cached response, without storing one.
        func cached(_ result: CacheLookupResult) -> CachedResponse? {
            if case .fetchFromBackend(let fill, _) = result { _ = cache.finish(fill, .abandoned, at: now) }
            guard case .hit(let response) = result else { return nil }
            return response
        }
    }

    /// Looks up and purges responses of random size in random order. Together they are ten times the cache's capacity.
    @Test(arguments: [1, 2, 3] as [UInt64])
    func accountingMatchesContents(seed: UInt64) throws {
        let driver = try Driver(ResponseCache(memoryLimit: Self.limit, seed: seed))
        let cache = driver.cache
        var random = RandomSource(seed: seed)
        let sizes = (0..<2000).map { _ in Int(random.below(10_000)) }
        func path(_ number: Int) -> String { "/\(number % 50)/\(number)" }
        var (peakBytes, mismatches) = (0, 0)
        for _ in 0..<6000 {
            let number = Int(random.below(2000))
            switch driver.lookUp(path(number)) {
            case .hit(let response): if response.body.bytes.count != sizes[number] { mismatches += 1 }
            case .fetchFromBackend(let fill, _) where random.below(20) == 0:
                _ = cache.finish(fill, .uncacheable(replacingWith: 200), at: driver.now)
            case .fetchFromBackend(let fill, _): try driver.complete(fill, bytes: sizes[number], tag: "t\(number % 7)")
            case .fetchFromPeer, .refresh, .locked, .waiting, .pass: mismatches += 1
            }
            peakBytes = max(peakBytes, cache.byteCount)
            if random.below(100) == 0 { cache.purge(.url(path(Int(random.below(2000))), host: nil)) }
            if random.below(500) == 0 { cache.purge(.tag("t\(random.below(7))")) }
            if random.below(500) == 0 { cache.purge(.path("/\(random.below(50))", host: nil)) }
        }
        #expect(mismatches == 0)
        #expect(peakBytes <= Self.limit && peakBytes > Self.limit * 9 / 10)
        cache.purge(.path("/", host: nil))
        #expect(cache.responseCount == 0)
        cache.purge(seed == 1 ? .all : .path("/", host: nil))
        #expect(cache.byteCount == 0)
    }

    /// There are enough queries for one path to split the chunks of the index.
    @Test func purgesRemoveExactlyWhatTheySelect() throws {
        typealias URL = (host: String, path: String, query: String, isFiltered: Bool)
        var urls: [URL] = (0..<1200).map { ("a.test", "/q", "n=\($0)", false) }
        for host in ["a.test", "B.test"] {
            for path in ["/", "/a", "/a/", "/a/b", "/a.b", "/ab"] {
                urls += ["", "x=1", "x=1&y=2", "y=2"].flatMap { [(host, path, $0, false), (host, path, $0, true)] }
            }
        }
        let cases: [(CachePurgeSelector, (URL) -> Bool)] = [
            (.path("/a", host: nil), { ["/a", "/a/", "/a/b"].contains($0.path) }),
            (.path("/", host: "b.test"), { $0.host == "B.test" }),
            (.url("/", host: "a.test"), { $0.host == "a.test" && $0.path == "/" && $0.query == "" }),
            (
                .url("/%61?x=%31", host: nil),
                { $0.path == "/a" && ($0.query == "x=1" || $0.query == "" && $0.isFiltered) }
            ),
            (.url("/a?utm=3&y=2", host: nil), { $0.path == "/a" && $0.isFiltered && !$0.query.contains("x") }),
            (.url("/q?n=11", host: nil), { $0.query == "n=11" }), (.path("/q", host: "a.test"), { $0.path == "/q" }),
        ]
        let driver = try Driver(ResponseCache())
        func lookUp(_ url: URL) -> CacheLookupResult {
            driver.lookUp(url.path, host: url.host, query: url.query, isFiltered: url.isFiltered)
        }
        func refill() throws -> [Int] {
            try urls.indices.filter { index in
                guard case .fetchFromBackend(let fill, _) = lookUp(urls[index]) else { return false }
                try driver.complete(fill)
                return true
            }
        }
        _ = try refill()
        for (selector, isSelected) in cases {
            driver.cache.purge(selector)
            #expect(try refill() == urls.indices.filter { isSelected(urls[$0]) }, "\(selector)")
        }
    }

    @Test(arguments: [
        (CachePurgeSelector.all, false), (.path("/", host: nil), false), (.url("/a", host: nil), false),
        (.tag("news"), false), (.tag("other"), true), (.path("/b", host: nil), true),
    ])
    func purgeAppliesToAResponseInFlight(selector: CachePurgeSelector, isStored: Bool) throws {
        let driver = try Driver()
        let fill = try driver.startFill("/a")
        driver.cache.purge(selector)
        try driver.complete(fill, tag: "news")
        #expect((driver.cached(driver.lookUp("/a")) != nil) == isStored)
    }

    @Test(arguments: [true, false]) func slowFillDoesNotUndoALaterOne(isDeleted: Bool) throws {
        var driver = try Driver()
        let slow = try driver.startFill("/")
        driver.now = driver.now + .seconds(5)
        let later = try driver.startFill("/")
        if isDeleted {
            _ = driver.cache.finish(later, .uncacheable(replacingWith: 404), at: driver.now)
        } else {
            try driver.complete(later, bytes: 2)
        }
        try driver.complete(slow, bytes: 1)
        #expect(driver.cached(driver.lookUp("/"))?.body.bytes.count == (isDeleted ? nil : 2))
    }

    @Test func bodyCountsUntilItsLastReaderIsDone() throws {
        let driver = try Driver()
        try driver.complete(driver.startFill("/"), bytes: 100_000)
        var reading = driver.cached(driver.lookUp("/"))
        driver.cache.purge(.all)
        #expect(driver.cache.byteCount == reading?.body.bytes.count)
        reading = nil
        #expect(driver.cache.byteCount == 0)
    }

    @Test func stalledFillGivesItsMemoryToAnother() throws {
        var driver = try Driver()
        let stalled = try driver.startFill("/stalled")
        _ = try driver.append(400_000, to: stalled, isComplete: false)
        #expect(throws: CacheRefusal.memory) { try driver.complete(driver.startFill("/early"), bytes: 400_000) }
        driver.now = driver.now + .seconds(1)
        try driver.complete(driver.startFill("/other"), bytes: 400_000)
        #expect(driver.cached(driver.lookUp("/other")) != nil && driver.cache.byteCount < 500_000)
        #expect(throws: CacheRefusal.memory) { try driver.complete(stalled) }
    }

    /// The client of the request that holds the cache lock may have stopped reading.
    @Test(arguments: [false, true]) func cacheLockExpiresForSlowFill(hasStarted: Bool) throws {
        var driver = try Driver()
        let fill = try driver.startFill("/")
        if hasStarted { _ = try driver.append(1, to: fill, isComplete: false) }
        let start = driver.now
        let fetched = [100, 1000, 4900, 5000, 5100].map { (delay: UInt64) in
            driver.now = start + .milliseconds(delay)
            return (try? driver.startFill("/")) != nil
        }
        #expect(fetched == [false, hasStarted, false, !hasStarted, false])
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
