import HTTP
import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Response caching on a route, tested through a real worker.
@Suite struct CacheFlowTests {
    /// A thread-safe counter with which a backend numbers its requests.
    final class RequestCounter: Sendable {
        private let count = Lock(0)

        func next() -> Int {
            count.withLock { count in
                count += 1
                return count
            }
        }
    }

    static func harness(
        _ fields: String = "Cache-Control: max-age=60\r\n", _ policy: CachePolicy = CachePolicy(),
        compression: CompressionPolicy? = nil, body: String = "page"
    ) throws -> RouteHarness {
        try RouteHarness(
            RouteBehavior(compression: compression, cache: policy),
            responding: "\(fields)Content-Length: \(body.utf8.count)\r\n\r\n\(body)")
    }

    /// The cache adds its own fields on top of the maximum.
    @Test func cachesResponseWithMaximumFieldCount() throws {
        let others = (2..<HeadLimits.standardFields).map { "X-\($0): a\r\n" }.joined()
        let harness = try Self.harness("Cache-Control: max-age=60\r\n" + others)
        #expect(try harness.request("/").text == "page")
        let response = try harness.request("/")
        #expect(response.text == "page" && response["Age"] != nil && response["X-2"] == "a")
    }

    static func gateway(
        _ backend: TestBackend, _ policy: CachePolicy = CachePolicy(), workers: Int = 1,
        cache: ResponseCache = ResponseCache()
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = policy
        let options = DataPlaneOptions(workers: workers, limits: TestGateway.limits, cache: cache)
        return try TestGateway(configuration, options: options)
    }

    @Test func servesSecondRequestFromCache() throws {
        let harness = try Self.harness("Cache-Control: max-age=60\r\nX-A: 1\r\nAge: 7\r\n")
        let start = Instant.now()
        let first = try harness.request("/a")
        #expect(first["Cache-Status"] == "gwnode; fwd=uri-miss; stored" && first["Age"] == "7")
        let second = try harness.request("/a")
        #expect(second.text == "page" && second["X-A"] == "1" && second.status == 200)
        let elapsed = Int((Instant.now() - start).seconds)
        let age = Int(second["Age"] ?? "") ?? 0
        #expect(age >= 7 && age <= 8 + elapsed)
        #expect(second["Cache-Status"] == "gwnode; hit; ttl=\(60 - age)")
        #expect(second["Date"] != nil && second.all("Content-Length") == ["4"])
        let head = try harness.request("/a", method: "HEAD")
        #expect(head["Content-Length"] == "4" && head.body.isEmpty)
        #expect(harness.backend.requests.count == 1)
        #expect(try harness.request("/b").text == "page" && harness.backend.requests.count == 2)
        let statistics = harness.gateway.pool.statistics
        #expect(statistics.cacheHits == 2 && statistics.cacheMisses == 2 && statistics.cachedResponses == 2)
    }

    @Test func cachedRedirectDoesNotExposeBackendAddress() throws {
        let harness = try RouteHarness(
            path: "/shop", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/")), cache: CachePolicy()),
            status: 301,
            responding: "Cache-Control: max-age=60\r\nLocation: http://127.0.0.1/a/\r\nContent-Length: 0\r\n\r\n")
        for _ in 0..<2 { #expect(try harness.request("/shop/a")["Location"] == "/shop/a/") }
    }

    // Conditional and range requests.

    @Test func matchingConditionalRequestGets304() throws {
        let modified = "Sun, 06 Nov 1994 08:49:37 GMT"
        let harness = try Self.harness("Cache-Control: max-age=60\r\nETag: \"a\"\r\nLast-Modified: \(modified)\r\n")
        _ = try harness.request("/")
        for field in ["If-None-Match: \"b\", W/\"a\"", "If-None-Match: *", "If-Modified-Since: \(modified)"] {
            let response = try harness.request("/", fields: [field])
            #expect(
                response.status == 304 && response["ETag"] == "\"a\"" && response["Content-Length"] == nil, "\(field)")
        }
        for field in ["If-None-Match: \"b\"", "If-Modified-Since: Sun, 06 Nov 1994 08:49:36 GMT"] {
            #expect(try harness.request("/", fields: [field]).text == "page", "\(field)")
        }
        #expect(harness.backend.requests.count == 1)
    }

    @Test(arguments: [
        ("bytes=0-1", 206, "bytes 0-1/10", "01"), ("bytes=8-", 206, "bytes 8-9/10", "89"),
        ("bytes=-3", 206, "bytes 7-9/10", "789"), ("bytes=5-99", 206, "bytes 5-9/10", "56789"),
        ("bytes=10-", 416, "bytes */10", ""), ("bytes=0-1,4-5", 200, nil, "0123456789"),
        ("bytes=5-4", 200, nil, "0123456789"), ("lines=1-2", 200, nil, "0123456789"),
    ])
    func servesRangesFromCachedResponse(range: String, status: Int, contentRange: String?, text: String) throws {
        let harness = try Self.harness("Cache-Control: max-age=60\r\nETag: \"a\"\r\n", body: "0123456789")
        _ = try harness.request("/")
        let response = try harness.request("/", fields: ["Range: \(range)", "If-Range: \"a\""])
        #expect(response.status == status && response["Content-Range"] == contentRange && response.text == text)
        #expect(try harness.request("/", fields: ["Range: \(range)", "If-Range: \"b\""]).text == "0123456789")
        #expect(harness.backend.requests.count == 1)
    }

    // Stale responses.

    @Test func revalidatesStaleResponse() throws {
        let counter = RequestCounter()
        let backend = try TestBackend(responding: { request in
            let fields = "ETag: \"a\"\r\nX-Number: \(counter.next())\r\n"
            return request["If-None-Match"] == "\"a\""
                ? "HTTP/1.1 304 Not Modified\r\nCache-Control: max-age=60\r\n\(fields)\r\n"
                : "HTTP/1.1 200 OK\r\nCache-Control: max-age=1\r\n\(fields)X-Own: 1\r\nContent-Length: 4\r\n\r\npage"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get()["X-Number"] == "1")
        // Poll until the response has become stale.
        var response = try client.get()
        try gateway.poll {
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

    @Test func uncacheableRevalidationEvictsTheResponse() throws {
        let backend = try TestBackend(responding: { request in
            request["If-None-Match"] == nil
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1\r\nETag: \"a\"\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 304 Not Modified\r\nSet-Cookie: a=1\r\n\r\n"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.poll { try client.get()["Set-Cookie"] != nil }
        let response = try client.get()
        #expect(response.text == "page" && response["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
    }

    @Test func servesStaleResponseOnBackendError() throws {
        let counter = RequestCounter()
        let backend = try TestBackend(responding: { _ in
            counter.next() == 1
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1, stale-if-error=600\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 503 Busy\r\nContent-Length: 4\r\n\r\nbusy"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.poll {
            let text = try client.get().text
            #expect(text == "page")
            return backend.requests.count >= 2
        }
        #expect(try client.get().text == "page")
        backend.stop()
        #expect(try client.get().text == "page")
    }

    @Test func doesNotServeStaleResponseAfter404() throws {
        let counter = RequestCounter()
        let backend = try TestBackend(responding: { _ in
            counter.next() == 1
                ? "HTTP/1.1 200 OK\r\nCache-Control: max-age=1, stale-if-error=600\r\nContent-Length: 4\r\n\r\npage"
                : "HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\ngone"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try gateway.poll { try client.get().status != 200 }
        #expect(try client.get().status == 404)
    }

    // Request coalescing with the cache lock.

    @Test func coalescesConcurrentMisses() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 4\r\n\r\npage")
            }
        }
        let gateway = try Self.gateway(backend, workers: 2)
        // On a busy machine, a hundred TLS handshakes can outlast the first client's header timeout.
        let clients = try (0..<100).map { _ in
            let client = try gateway.connect()
            try client.send(TestSocket.get)
            return client
        }
        #expect(gateway.wait { gateway.pool.statistics.requests == 100 && backend.requests.count == 1 })
        backend.release()
        for client in clients { #expect(try client.readMessage().text == "page") }
        #expect(backend.requests.count == 1)
    }

    /// If the response turns out to be uncacheable, all waiting requests go to the backend at once.
    @Test func uncacheableResponseReleasesAllWaiters() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nCache-Control: private\r\nContent-Length: 4\r\n\r\npage")
            }
        }
        let gateway = try Self.gateway(backend)
        let clients = try (0..<20).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.pool.statistics.requests == 20 && backend.requests.count == 1 })
        backend.release()
        for client in clients { #expect(try client.readMessage().text == "page") }
        #expect(backend.requests.count == 20)
    }

    @Test func waiterTakesOverWhenFetchingClientDisconnects() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 4\r\n\r\npage")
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
        backend.release()
        for client in others { #expect(try client.readMessage().text == "page") }
        #expect(backend.requests.count == 2)
    }

    // Invalidation and purging.

    @Test func unsafeMethodInvalidatesCachedResponse() throws {
        for method in ["POST", "PUT", "PATCH", "DELETE", "MOVE"] {
            let harness = try Self.harness()
            for _ in 0..<2 { _ = try harness.request("/a?b") }
            _ = try harness.request("/a?b", method: method, body: "new")
            _ = try harness.request("/a?b")
            #expect(
                harness.backend.requests.map { $0.startLine.split(separator: " ")[0] } == ["GET", method[...], "GET"])
        }
    }

    @Test(arguments: [
        ("/caf%C3%A9", "/café"), ("/caf%c3%a9", "/caf%c3%a9"), ("/%7Eanna", "/%7Eanna"), ("/a//b", "/a//b"),
    ])
    func aPathIsPurgedInAnySpelling(target: String, path: String) throws {
        let harness = try Self.harness()
        for _ in 0..<2 { _ = try harness.request(target) }
        harness.gateway.pool.cache.purge(.path(path, host: nil))
        _ = try harness.request(target)
        #expect(harness.backend.requests.count == 2)
    }

    @Test func refetchesPurgedResponses() throws {
        let harness = try Self.harness("Cache-Control: max-age=60\r\nCache-Tag: news, a\r\nSurrogate-Key: b c\r\n")
        let targets = ["/img", "/img/a?b", "/imgs", "/%69mg/b"]
        func refetched(after purge: CachePurgeSelector) throws -> [String] {
            for target in targets { _ = try harness.request(target) }
            let before = harness.backend.requests.count
            harness.gateway.pool.cache.purge(purge)
            for target in targets { _ = try harness.request(target) }
            return harness.backend.requests.dropFirst(before).map { String($0.startLine.split(separator: " ")[1]) }
        }
        #expect(try refetched(after: .path("/img", host: nil)) == ["/img", "/img/a?b", "/%69mg/b"])
        #expect(try refetched(after: .path("/img/a", host: "shop.test")) == ["/img/a?b"])
        #expect(try refetched(after: .path("/", host: "other.test")) == [])
        #expect(try refetched(after: .path("/", host: nil)) == targets)
        #expect(try refetched(after: .tag("new")) == [])
        for tag in ["news", "a", "c"] { #expect(try refetched(after: .tag(tag)) == targets) }
        #expect(try refetched(after: .all) == targets)
    }
}
