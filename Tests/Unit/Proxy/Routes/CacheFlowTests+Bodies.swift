import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

extension CacheFlowTests {
    @Test(arguments: EngineHarness.engines) func servesLargeCachedBodyComplete(engine: IOEngineKind) throws {
        let body = [UInt8].counting(by: 3, count: 900_000)
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nConnection: close\r\n\r\n")
            try socket.send(body)
        }
        let gateway = try Self.gateway(backend)
        #expect(try gateway.connect().get().body.isSame(as: body))
        let clients = try (0..<4).map { _ in try gateway.connect(receiveBuffer: 4096) }
        for client in clients { try client.send(TestSocket.get + TestSocket.get) }
        for client in clients + clients {
            let response = try client.readMessage()
            #expect(response.body.isSame(as: body) && response["Content-Length"] == "900000")
        }
        #expect(backend.requests.count == 1)
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
    }

    @Test func servesCachedBodyOverHTTP2() throws {
        let body = String(repeating: "0123456789", count: 30_000)
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        })
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        let client = try HTTP2TestPeer(try TestGateway(configuration, acceptsHTTP2: true))
        for stream in [UInt32(1), 3, 5] {
            try client.sendRequest(stream, HTTP2TestPeer.get())
            #expect(try client.readResponse(stream).text == body)
        }
        #expect(backend.requests.count == 1)
    }

    /// Each client gets a coding that it accepts, and each variant is compressed only once.
    @Test func cachesEachCompressedVariant() throws {
        let page = (0..<200).map { "<p>Paragraph \($0)</p>\n" }.joined()
        let harness = try Self.harness(
            "Cache-Control: max-age=60\r\nContent-Type: text/html\r\nETag: \"a\"\r\n", compression: CompressionPolicy(),
            body: page)
        for _ in 0..<2 {
            for coding in ["br", "gzip", nil] {
                let response = try harness.request("/", fields: coding.map { ["Accept-Encoding: \($0)"] } ?? [])
                #expect(response["Content-Encoding"] == coding && response["Vary"] == "Accept-Encoding")
                #expect(response["ETag"] == (coding == nil ? "\"a\"" : "\"a-gw-\(coding ?? "")\""))
                #expect(DecodedBody.decode(response.body, coding) == Array(page.utf8))
            }
        }
        #expect(harness.backend.requests.count == 3)
        #expect(harness.gateway.pool.statistics.compressionInputBytes == UInt64(2 * page.utf8.count))
        #expect(try harness.request("/", fields: ["Accept-Encoding: br", "Range: bytes=0-1"]).text == "<p")
    }

    @Test func doesNotCacheBodiesOverTheObjectLimit() throws {
        for framing in [
            "Content-Length: 10\r\n\r\n0123456789", "Transfer-Encoding: chunked\r\n\r\na\r\n0123456789\r\n0\r\n\r\n",
        ] {
            let harness = try RouteHarness(
                RouteBehavior(cache: CachePolicy(objectBytes: 9)), responding: "Cache-Control: max-age=60\r\n\(framing)"
            )
            for _ in 0..<2 { #expect(try harness.request("/").text == "0123456789") }
            #expect(harness.backend.requests.count == 2)
        }
    }

    /// The responses add up to ten times the cache's capacity.
    @Test func staysWithinTheMemoryLimit() throws {
        let cache = ResponseCache(memoryLimit: 200_000)
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 2000\r\n\r\n\(String(repeating: "a", count: 2000))"
        })
        let gateway = try Self.gateway(backend, cache: cache)
        let client = try gateway.connect()
        for number in 0..<1000 {
            #expect(try client.get("/\(number * 7919 % 1000)").body.count == 2000)
            #expect(cache.byteCount <= 200_000)
        }
        #expect(cache.responseCount > 30)
        cache.purge(.all)
        #expect(cache.byteCount == 0 && cache.responseCount == 0)
    }

    @Test func varyRequestHeadersCountTowardMemory() throws {
        let harness = try Self.harness("Cache-Control: max-age=60\r\nVary: Origin\r\n")
        _ = try harness.request("/", fields: ["Origin: \(String(repeating: "a", count: 7000))"])
        #expect(harness.gateway.pool.cache.byteCount > 7000)
    }

    /// Responses that are still being received may use half of the cache's memory.
    @Test func limitsMemoryOfFillsInProgress() throws {
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 2000\r\n\r\n\(String(repeating: "a", count: 2000))"
        })
        for (limit, requests) in [(3900, 2), (100_000, 3)] {
            let gateway = try Self.gateway(backend, cache: ResponseCache(memoryLimit: limit))
            let client = try gateway.connect()
            for _ in 0..<2 { #expect(try client.get().body.count == 2000) }
            #expect(backend.requests.count == requests)
        }
    }
}
