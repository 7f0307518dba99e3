import Gateway
import Posix
import Synchronization
import Testing

/// Response caching on a route, tested through a real worker.
@Suite struct CacheFlowTests {
    /// A thread-safe counter with which a backend numbers its requests.
    final class RequestCounter: Sendable {
        private let count = Mutex(0)

        func next() -> Int {
            count.withLock { count in
                count += 1
                return count
            }
        }
    }

    static func bench(
        _ fields: String = "Cache-Control: max-age=60\r\n", _ policy: CachePolicy = CachePolicy(),
        compression: CompressionPolicy? = nil, body: String = "page"
    ) throws -> RouteHarness {
        try RouteHarness(
            RouteBehavior(compression: compression, cache: policy),
            answering: "\(fields)Content-Length: \(body.utf8.count)\r\n\r\n\(body)")
    }

    /// The cache adds its own fields on top of the maximum.
    @Test func answerWithAllTheFieldsThatItMayHaveIsAHit() throws {
        let others = (2..<HeadLimits.standardFields).map { "X-\($0): a\r\n" }.joined()
        let bench = try Self.bench("Cache-Control: max-age=60\r\n" + others)
        #expect(try bench.ask("/").text == "page")
        let answer = try bench.ask("/")
        #expect(answer.text == "page" && answer["Age"] != nil && answer["X-2"] == "a")
    }

    static func gateway(
        _ backend: TestBackend, _ policy: CachePolicy = CachePolicy(), workers: Int = 1,
        cache: ResponseCache = ResponseCache()
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = policy
        let options = ProxyOptions(workers: workers, limits: TestGateway.limits, cache: cache)
        return try TestGateway(configuration, options: options)
    }

    @Test func theSecondClientIsAnsweredFromMemory() throws {
        let bench = try Self.bench("Cache-Control: max-age=60\r\nX-A: 1\r\nAge: 7\r\n")
        let start = Instant.now()
        let first = try bench.ask("/a")
        #expect(first["Cache-Status"] == "gwnode; fwd=uri-miss; stored" && first["Age"] == "7")
        let second = try bench.ask("/a")
        #expect(second.text == "page" && second["X-A"] == "1" && second.status == 200)
        let passed = Int((Instant.now() - start).seconds)
        let age = Int(second["Age"] ?? "") ?? 0
        #expect(age >= 7 && age <= 8 + passed)
        #expect(second["Cache-Status"] == "gwnode; hit; ttl=\(60 - age)")
        #expect(second["Date"] != nil && second.all("Content-Length") == ["4"])
        let head = try bench.ask("/a", method: "HEAD")
        #expect(head["Content-Length"] == "4" && head.body.isEmpty)
        #expect(bench.backend.requests.count == 1)
        #expect(try bench.ask("/b").text == "page" && bench.backend.requests.count == 2)
        let statistics = bench.gateway.pool.statistics
        #expect(statistics.cacheHits == 2 && statistics.cacheMisses == 2 && statistics.cachedAnswers == 2)
    }

    @Test func noRedirectLeadsToTheBackendsAddress() throws {
        let bench = try RouteHarness(
            path: "/shop", RouteBehavior(rewrite: RouteRewrite(prefix: "/"), cache: CachePolicy()), status: 301,
            answering: "Cache-Control: max-age=60\r\nLocation: http://127.0.0.1:8080/a/\r\nContent-Length: 0\r\n\r\n")
        for _ in 0..<2 { #expect(try bench.ask("/shop/a")["Location"] == "/shop/a/") }
    }

    // Conditional and range requests.

    @Test func clientsThatHaveItAreToldSo() throws {
        let modified = "Sun, 06 Nov 1994 08:49:37 GMT"
        let bench = try Self.bench("Cache-Control: max-age=60\r\nETag: \"a\"\r\nLast-Modified: \(modified)\r\n")
        _ = try bench.ask("/", fields: ["If-None-Match: \"a\""])
        #expect(bench.seen?["If-None-Match"] == nil, "the backend sends all of it")
        for field in ["If-None-Match: \"b\", W/\"a\"", "If-None-Match: *", "If-Modified-Since: \(modified)"] {
            let response = try bench.ask("/", fields: [field])
            #expect(
                response.status == 304 && response["ETag"] == "\"a\"" && response["Content-Length"] == nil, "\(field)")
        }
        for field in ["If-None-Match: \"b\"", "If-Modified-Since: Sun, 06 Nov 1994 08:49:36 GMT"] {
            #expect(try bench.ask("/", fields: [field]).text == "page", "\(field)")
        }
        #expect(bench.backend.requests.count == 1)
    }

    @Test(arguments: [
        ("bytes=0-1", 206, "bytes 0-1/10", "01"), ("bytes=8-", 206, "bytes 8-9/10", "89"),
        ("bytes=-3", 206, "bytes 7-9/10", "789"), ("bytes=5-99", 206, "bytes 5-9/10", "56789"),
        ("bytes=10-", 416, "bytes */10", ""), ("bytes=0-1,4-5", 200, nil, "0123456789"),
        ("bytes=5-4", 200, nil, "0123456789"), ("lines=1-2", 200, nil, "0123456789"),
    ])
    func partsAreCutFromTheWhole(range: String, status: Int, place: String?, text: String) throws {
        let bench = try Self.bench("Cache-Control: max-age=60\r\nETag: \"a\"\r\n", body: "0123456789")
        _ = try bench.ask("/")
        let response = try bench.ask("/", fields: ["Range: \(range)", "If-Range: \"a\""])
        #expect(response.status == status && response["Content-Range"] == place && response.text == text)
        #expect(try bench.ask("/", fields: ["Range: \(range)", "If-Range: \"b\""]).text == "0123456789")
        #expect(bench.backend.requests.count == 1)
    }

    // Stale responses.

    @Test func aStalePageIsConfirmedByTheBackend() throws {
        let numbers = RequestCounter()
        let backend = try TestBackend(answering: { request in
            let fields = "ETag: \"a\"\r\nX-Number: \(numbers.next())\r\n"
            return request["If-None-Match"] == "\"a\""
                ? "HTTP/1.1 304 Not Modified\r\nCache-Control: max-age=60\r\n\(fields)\r\n"
                : "HTTP/1.1 200 OK\r\nCache-Control: max-age=1\r\n\(fields)X-Own: 1\r\nContent-Length: 4\r\n\r\npage"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get()["X-Number"] == "1")
        // Poll until the response has become stale.
        var response = try client.get()
        try gateway.keepAsking {
            if response["Cache-Status"]?.contains("hit") != true { return true }
            response = try client.get()
            return false
        }
        #expect(response["Cache-Status"]?.hasPrefix("gwnode; fwd=stale; fwd-status=304; ttl=") == true)
        #expect(response.status == 200 && response.text == "page")
        #expect(response["X-Number"] == "2" && response["X-Own"] == "1")
        #expect(try client.get()["Cache-Status"]?.hasPrefix("gwnode; hit") == true)
        #expect(backend.requests.count == 2 && backend.connectionCount == 1)
    }

    @Test func nobodyWaitsForAConfirmationThatIsNotKept() throws {
        let backend = try TestBackend(answering: { request in
            request["If-None-Match"] == nil
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1\r\nETag: \"a\"\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 304 Not Modified\r\nSet-Cookie: a=1\r\n\r\n"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.keepAsking { try client.get()["Set-Cookie"] != nil }
        let response = try client.get()
        #expect(response.text == "page" && response["Cache-Status"] == "gwnode; fwd=bypass")
    }

    @Test func aStalePageStandsInForAFailure() throws {
        let numbers = RequestCounter()
        let backend = try TestBackend(answering: { _ in
            numbers.next() == 1
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1, stale-if-error=600\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 503 Busy\r\nContent-Length: 4\r\n\r\nbusy"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.keepAsking {
            let text = try client.get().text
            #expect(text == "page")
            return backend.requests.count >= 2
        }
        let response = try client.get()
        #expect(response.text == "page" && response["Cache-Status"]?.hasPrefix("gwnode; hit") == true)
        backend.stop()
        #expect(try client.get().text == "page")
    }

    @Test func aPageThatIsGoneDoesNotComeBack() throws {
        let numbers = RequestCounter()
        let backend = try TestBackend(answering: { _ in
            numbers.next() == 1
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1, stale-if-error=600\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\ngone"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.keepAsking { try client.get().status != 200 }
        #expect(try client.get().status == 404)
    }

    // Request coalescing with the cache lock.

    @Test func oneRequestBringsThePageForAll() throws {
        let backend = try TestBackend { wire, backend in
            while true {
                backend.record(try wire.message())
                guard backend.waitForGo() else { return }
                try wire.send("HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 4\r\n\r\npage")
            }
        }
        let gateway = try Self.gateway(backend, workers: 2)
        let clients = try (0..<100).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.pool.statistics.requests == 100 && backend.requests.count == 1 })
        backend.go()
        for client in clients { #expect(try client.message().text == "page") }
        #expect(backend.requests.count == 1)
    }

    /// If the response turns out to be uncacheable, all waiting requests go to the backend at once.
    @Test func nobodyWaitsForLongForWhatIsNotKept() throws {
        let backend = try TestBackend { wire, backend in
            while true {
                backend.record(try wire.message())
                guard backend.waitForGo() else { return }
                try wire.send("HTTP/1.1 200 OK\r\nCache-Control: private\r\nContent-Length: 4\r\n\r\npage")
            }
        }
        let gateway = try Self.gateway(backend)
        let clients = try (0..<20).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.pool.statistics.requests == 20 && backend.requests.count == 1 })
        backend.go()
        for client in clients { #expect(try client.message().text == "page") }
        #expect(backend.requests.count == 20)
    }

    @Test func theNextOneAsksWhenTheFirstHasGone() throws {
        let backend = try TestBackend { wire, backend in
            while true {
                backend.record(try wire.message())
                guard backend.waitForGo() else { return }
                try wire.send("HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 4\r\n\r\npage")
            }
        }
        let gateway = try Self.gateway(backend)
        var first: TestSocket? = try gateway.connect()
        try first?.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        let others = try (0..<10).map { _ in try gateway.connect() }
        for client in others { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.pool.statistics.requests == 11 })
        first?.resetOnClose()
        first = nil
        #expect(gateway.wait { backend.requests.count == 2 })
        backend.go()
        for client in others { #expect(try client.message().text == "page") }
        #expect(backend.requests.count == 2)
    }

    // Invalidation and purging.

    @Test func aChangeIsSeenAtOnce() throws {
        for method in ["POST", "PUT", "PATCH", "DELETE", "MOVE"] {
            let bench = try Self.bench()
            for _ in 0..<2 { _ = try bench.ask("/a?b") }
            _ = try bench.ask("/a?b", method: method, body: "new")
            _ = try bench.ask("/a?b")
            #expect(
                bench.backend.requests.map { $0.startLine.split(separator: " ")[0] } == ["GET", method[...], "GET"])
        }
    }

    @Test(arguments: [
        ("/caf%C3%A9", "/café"), ("/caf%c3%a9", "/caf%c3%a9"), ("/%7Eanna", "/%7Eanna"), ("/a//b", "/a//b"),
    ])
    func aPathIsPurgedInAnySpelling(target: String, path: String) throws {
        let bench = try Self.bench()
        for _ in 0..<2 { _ = try bench.ask(target) }
        bench.gateway.pool.cache.purge(.path(path, host: nil))
        _ = try bench.ask(target)
        #expect(bench.backend.requests.count == 2)
    }

    @Test func whatIsPurgedIsAskedForAnew() throws {
        let bench = try Self.bench("Cache-Control: max-age=60\r\nCache-Tag: news, a\r\nSurrogate-Key: b c\r\n")
        let targets = ["/img", "/img/a?b", "/imgs", "/%69mg/b"]
        func asked(after purge: CachePurge) throws -> [String] {
            for target in targets { _ = try bench.ask(target) }
            let before = bench.backend.requests.count
            bench.gateway.pool.cache.purge(purge)
            for target in targets { _ = try bench.ask(target) }
            return bench.backend.requests.dropFirst(before).map { String($0.startLine.split(separator: " ")[1]) }
        }
        #expect(try asked(after: .path("/img", host: nil)) == ["/img", "/img/a?b", "/%69mg/b"])
        #expect(try asked(after: .path("/img/a", host: "shop.test")) == ["/img/a?b"])
        #expect(try asked(after: .path("/", host: "other.test")) == [])
        #expect(try asked(after: .path("/", host: nil)) == targets)
        #expect(try asked(after: .tag("new")) == [])
        for tag in ["news", "a", "c"] { #expect(try asked(after: .tag(tag)) == targets) }
        #expect(try asked(after: .all) == targets)
    }
}
