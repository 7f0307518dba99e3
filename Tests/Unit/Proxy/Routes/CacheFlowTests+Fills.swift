import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

extension CacheFlowTests {
    /// A backend with one page, which honors HEAD, `Range: bytes=0-1` and `If-None-Match`.
    private static func pageBackend(_ control: String) throws -> TestBackend {
        try TestBackend(responding: { request in
            let fields = "Cache-Control: \(control)\r\nETag: \"a\"\r\nContent-Type: text/plain\r\n"
            if request["If-None-Match"] == "\"a\"" { return "HTTP/1.1 304 Same\r\n\(fields)\r\n" }
            if request["Range"] != nil {
                return "HTTP/1.1 206 Part\r\n\(fields)Content-Range: bytes 0-1/4\r\nContent-Length: 2\r\n\r\npa"
            }
            return
                "HTTP/1.1 200 OK\r\n\(fields)Content-Length: 4\r\n\r\n\(request.startLine.hasPrefix("GET") ? "page" : "")"
        })
    }

    private static let partialRequests = [
        ("GET", "Range: bytes=0-1\r\n", 206), ("GET", "If-None-Match: \"a\"\r\n", 304), ("HEAD", "", 200),
        ("HEAD", "Accept-Encoding: gzip\r\n", 200),
    ]

    @Test(arguments: partialRequests)
    func partialResponseStartsABackgroundFill(method: String, field: String, status: Int) throws {
        let backend = try Self.pageBackend("max-age=600")
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior = RouteBehavior(
            compression: CompressionPolicy(minimumBytes: 1), cache: CachePolicy())
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        for isCached in [false, true] {
            try client.send("\(method) / HTTP/1.1\r\nHost: test\r\n\(field)\r\n")
            let response = try client.readMessage(hasBody: method == "GET")
            #expect(response.status == status && response.isCacheHit == isCached)
            #expect(gateway.wait { gateway.pool.cache.responseCount == 1 })
        }
        let whole = try client.get(fields: method == "HEAD" ? field : "")
        #expect(DecodedBody.decode(whole.body, whole["Content-Encoding"]) == Array("page".utf8))
        #expect(backend.requests.count == 2)
    }

    @Test(arguments: partialRequests)
    func partOfAnUncacheableResponseCostsNoSecondRequest(method: String, field: String, status: Int) throws {
        for (control, limit) in [("private", 4)] + (status == 304 ? [] : [("max-age=600", 3)]) {
            let backend = try Self.pageBackend(control)
            let gateway = try Self.gateway(backend, CachePolicy(objectBytes: limit))
            let client = try gateway.connect()
            for _ in 0..<3 {
                try client.send("\(method) / HTTP/1.1\r\nHost: test\r\n\(field)\r\n")
                let response = try client.readMessage(hasBody: method == "GET")
                #expect(response.status == status && response["Cache-Status"]?.hasSuffix("partial") == false)
            }
            #expect(backend.requests.count == 3)
        }
    }

    @Test(arguments: [false, true]) func backgroundRefreshRemovesADeletedPage(hasErrorPage: Bool) throws {
        let counter = RequestCounter()
        let backend = try TestBackend(responding: { _ in
            let first = "200 OK\r\nCache-Control: max-age=0, stale-while-revalidate=600"
            return "HTTP/1.1 \(counter.next() == 1 ? first : "404 Gone")\r\nContent-Length: 0\r\n\r\n"
        })
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        if hasErrorPage {
            configuration.routes[0].behavior.errors = [
                ErrorPage(statuses: 404...404, body: Template("gone"), replacesBackendErrors: true)
            ]
        }
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        try gateway.poll { try client.get().status == 404 }
        #expect(try gateway.pool.cache.responseCount == 0 && client.get().status == 404)
    }

    @Test(arguments: [500, 406]) func storesTheNextGoodResponseAfterAnError(status: Int) throws {
        let counter = RequestCounter()
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 \(counter.next() == 1 ? "\(status) No" : "200 OK\r\nCache-Control: max-age=600")\r\nContent-Length: 0\r\n\r\n"
        })
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        #expect(try (0..<4).map { _ in try client.get().isCacheHit } == [false, false, true, true])
    }

    @Test func doesNotStoreAChunkedResponseWithoutItsEnd() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send(
                "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n")
        }
        let gateway = try Self.gateway(backend)
        #expect(try gateway.connect().get().text == "a" && gateway.pool.cache.responseCount == 0)
    }

    /// The route for changes has no cache, and clients spell the URL in several ways.
    @Test(arguments: [
        ("/a?b=1", "shop.test", true), ("/%61?b=%31", "SHOP.test:80", true), ("/a?utm=1&b=1", "shop.test", true),
        ("/a?b=2", "shop.test", false), ("/a?b=1", "other.test", false), ("/new", "shop.test", true),
    ])
    func unsafeRequestOnAnotherRouteInvalidates(target: String, host: String, isInvalidated: Bool) throws {
        let backend = try TestBackend(responding: { request in
            let location = request.startLine.contains("/new") ? "Location: http://shop.test/a?b=1\r\n" : ""
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\n\(location)Content-Length: 0\r\n\r\n"
        })
        let text = """
            { listeners: [{ name: 'web', port: 80 }], upstreams: [{ name: 'a', backends: ['\(backend.address)'] }],
              routes: [{ path: '/', upstream: 'a', cache: { key: { ignoreQuery: ['utm'] } } },
                       { path: '/', match: { methods: ['POST'] }, upstream: 'a' }] }
            """
        let gateway = try TestGateway(GatewayConfiguration.read(Array(text.utf8), file: "g"))
        let client = try gateway.connect()
        func send(_ method: String, _ target: String, _ host: String) throws -> Bool {
            try client.send("\(method) \(target) HTTP/1.1\r\nHost: \(host)\r\n\r\n")
            return try client.readMessage().isCacheHit
        }
        _ = try (send("GET", "/a?b=1", "shop.test"), send("POST", target, host))
        #expect(try send("GET", "/a?b=1", "shop.test") == !isInvalidated)
    }

    /// The client opens no flow-control window beyond the first.
    @Test func slowReadersLeaveAQuarterOfTheMemory() throws {
        let body = String(repeating: "a", count: 1_000_000)
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        })
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        let cache = ResponseCache(memoryLimit: 4_500_000)
        let gateway = try TestGateway(
            configuration, options: DataPlaneOptions(limits: TestGateway.limits, cache: cache), pki: nil,
            acceptsHTTP2: true)
        let (client, stalled) = try (gateway.connect(), HTTP2TestPeer(gateway))
        for number in 0..<4 { _ = try client.get("/\(number)") }
        for number in 0..<3 { try stalled.sendRequest(UInt32(2 * number + 1), HTTP2TestPeer.get("/\(number)")) }
        #expect(gateway.wait { gateway.pool.statistics.cacheHits == 3 })
        #expect(try client.get("/3")["Cache-Status"] == "gwnode; fwd=bypass; detail=memory")
        #expect(try client.get("/0").isCacheHit)
        cache.purge(.all)
        #expect(cache.byteCount == 3_000_000)
        withExtendedLifetime(stalled) {}
    }
}
