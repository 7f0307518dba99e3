import Gateway
import Glibc
import Posix
import Testing

/// Tests the response cache without sockets.
@Suite struct ResponseCacheTests {
    private static let limit = 1 << 20

    private static func ask(
        _ store: ResponseCache, _ question: CacheLookup, _ head: RequestHead, _ message: Message, at now: Instant
    ) -> CacheLookupResult {
        withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 1) { buffer in
            var headers = BackendHeaders(head, of: UnsafeRawBufferPointer(message.bytes), .example, headBuffer: buffer)
            return store.ask(question, &headers, message.fields, at: now)
        }
    }

    /// Looks up, invalidates and purges responses of random size in random order. Together they are ten times the
    /// cache's capacity.
    @Test(arguments: [1, 2, 3] as [UInt64])
    func whatItCountsIsWhatItHas(seed: UInt64) throws {
        let store = ResponseCache(limit: Self.limit, seed: seed)
        var random = RandomSource(seed: seed)
        let message = Message("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        let head = try message.requestHead()
        let now = Instant.now()
        let sizes = (0..<2000).map { _ in Int(random.below(10_000)) }

        func withKey<Result>(_ number: Int, _ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
            try Array("/\(number % 50)/\(number)".utf8).withUnsafeBytes(body)
        }
        func ask(_ number: Int, mayFill: Bool) -> CacheLookupResult {
            withKey(number) { key in
                let question = CacheLookup(key: key, hash: store.hash(key), path: key, mayFill: mayFill)
                return Self.ask(store, question, head, message, at: now)
            }
        }

        var (most, wrong) = (0, 0)
        for _ in 0..<30_000 {
            let number = Int(random.below(2000))
            switch ask(number, mayFill: true) {
            case .answer(let answer): if answer.body.bytes.count != sizes[number] { wrong += 1 }
            case .fetch(let filling, _):
                let body = CachedBody(malloc(sizes[number]), count: sizes[number])
                let answer = CachedResponse(
                    head: Array("200 OK\r\n".utf8), status: 200, body: body, lifetime: CacheFreshness(fresh: 60),
                    at: now)
                // Some responses are not cacheable.
                _ = store.end(filling, with: random.below(20) == 0 ? nil : answer, at: now)
            case .ask, .busy, .wait, .pass: wrong += 1
            }
            most = max(most, store.byteCount)
            if random.below(100) == 0 { withKey(Int(random.below(2000))) { store.forget($0, at: now) } }
            if random.below(1000) == 0 { store.purge(.path("/\(random.below(50))", host: nil)) }
        }
        #expect(wrong == 0)
        #expect(most <= Self.limit && most > Self.limit * 9 / 10)

        var (answers, bytes) = (0, 0)
        for number in sizes.indices {
            guard case .answer(let answer) = ask(number, mayFill: false) else { continue }
            answers += 1
            bytes += answer.body.bytes.count
        }
        #expect(answers == store.answerCount && bytes < store.byteCount && bytes > Self.limit / 2)
        for number in sizes.indices { withKey(number) { store.forget($0, at: now) } }
        #expect(store.answerCount == 0)
        store.purge(.path("/", host: nil))
        #expect(store.byteCount == 0)
    }

    /// The client of the request that holds the cache lock may have stopped reading.
    @Test func aRequestThatTakesTooLongIsOvertaken() throws {
        let store = ResponseCache()
        let message = Message("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        let head = try message.requestHead()
        let start = Instant.now()
        func fetches(after delay: Nanoseconds) -> Bool {
            let reply = Array("/".utf8).withUnsafeBytes { key in
                let question = CacheLookup(key: key, hash: store.hash(key))
                return Self.ask(store, question, head, message, at: start + delay)
            }
            guard case .fetch = reply else { return false }
            return true
        }
        let delays: [Nanoseconds] = [.zero, .seconds(4), .seconds(5), .seconds(6)]
        let fetched = delays.map { fetches(after: $0) }
        #expect(fetched == [true, false, true, false])
    }

    /// All nodes choose the same owner for a key, and removing a node reassigns only the keys that it owned.
    @Test func eachAddressHasAnOwner() {
        let keys = (0..<3000).map { mix($0) }
        let owners = keys.map { CacheOwners.owner(of: $0, among: [1, 2, 3]) }
        #expect(owners == keys.map { CacheOwners.owner(of: $0, among: [3, 1, 2]) })
        for node in 1...3 as ClosedRange<UInt64> { #expect(800...1200 ~= owners.count { $0 == node }) }
        for (key, owner) in zip(keys, owners) where owner != 2 {
            #expect(CacheOwners.owner(of: key, among: [1, 3]) == owner)
        }
    }

    @Test(arguments: [
        "", "0123456789abcdef0123456789abcde", "0123456789ABCDEF0123456789abcdef", "+123456789abcdef0123456789abcdef",
    ])
    func whatNoNodeSaysIsNoTask(text: String) {
        func task(_ text: String) -> PeerFetchRequirements? { Array(text.utf8).withUnsafeBytes { PeerFetchRequirements($0) } }
        #expect(task(text) == nil)
        #expect(task("0123456789abcdef0000000000000010") == PeerFetchRequirements(scope: 0x0123_4567_89ab_cdef, purges: 16))
    }
}
