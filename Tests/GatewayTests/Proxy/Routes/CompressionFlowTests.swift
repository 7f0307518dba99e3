import Gateway
import Posix
import Testing

/// Compression of backend responses, tested through a real worker.
@Suite struct CompressionFlowTests {
    private static let page = (0..<200).map { "<p>Paragraph \($0) of a page</p>\n" }.joined()
    private static let all = "Accept-Encoding: gzip, deflate, br, zstd"

    private static func bench(
        _ fields: String = "Content-Type: text/html; charset=utf-8\r\n", status: Int = 200,
        by policy: CompressionPolicy = CompressionPolicy()
    ) throws -> RouteHarness {
        try RouteHarness(
            RouteBehavior(compression: policy), status: status,
            answering: "\(fields)Content-Length: \(page.utf8.count)\r\n\r\n\(page)")
    }

    @Test(arguments: [
        ("gzip", "gzip"), ("x-gzip", "gzip"), ("gzip, deflate, br, zstd", "zstd"), ("br;q=1.0, gzip;q=0.8", "br"),
        ("GZIP;q=0.5,br;q=0.4", "gzip"), ("*", "zstd"), ("zstd;q=0, *;q=0.1", "br"), ("gzip;q=0", nil), ("", nil),
        ("identity;q=1, gzip;q=0.5", nil), ("identity, gzip", "gzip"), ("deflate", nil), (nil, nil),
    ])
    func clientsGetWhatTheyLikeBest(accepted: String?, coding: String?) throws {
        let response = try Self.bench().ask("/", fields: accepted.map { ["Accept-Encoding: \($0)"] } ?? [])
        #expect(response["Content-Encoding"] == coding)
        #expect(response.all("Vary") == ["Accept-Encoding"])
        #expect((response["Content-Length"] == nil) == (coding != nil))
        #expect(DecodedBody.of(response.body, coding) == Array(Self.page.utf8))
        #expect(coding == nil || response.body.count < Self.page.utf8.count / 4)
    }

    @Test func theOrderOfTheFileDecidesAmongEquals() throws {
        let bench = try Self.bench(by: CompressionPolicy(encodings: [.gzip, .br]))
        #expect(try bench.ask("/", fields: [Self.all])["Content-Encoding"] == "gzip")
        #expect(try bench.ask("/", fields: ["Accept-Encoding: zstd"])["Content-Encoding"] == nil)
    }

    @Test(arguments: [
        ("Content-Type: image/png\r\n", 200), ("Content-Type: text/event-stream\r\n", 200),
        ("Content-Type: application/grpc+proto\r\n", 200), ("", 200),
        ("Content-Type: text/html\r\nContent-Encoding: gzip\r\n", 200),
        ("Content-Type: text/html\r\nCache-Control: public, No-Transform\r\n", 200),
        ("Content-Type: text/html\r\nContent-Range: bytes 0-1/2\r\n", 206),
        ("Content-Type: text/html\r\nRepr-Digest: sha-256=:AA==:\r\n", 200),
    ])
    func othersStayAsTheyAre(fields: String, status: Int) throws {
        let policy = CompressionPolicy(types: ["text/*", "application/*"])
        let response = try Self.bench(fields, status: status, by: policy).ask("/", fields: [Self.all])
        #expect(response.text == Self.page && response.status == status)
        #expect(response["Vary"] == nil && response["Content-Length"] == "\(Self.page.utf8.count)")
    }

    @Test func compressedRequestsPassAsTheyAre() throws {
        let bench = try Self.bench()
        _ = try bench.ask("/", method: "POST", fields: [Self.all, "Content-Encoding: gzip"], body: "not even gzip")
        #expect(bench.seen?.text == "not even gzip" && bench.seen?["Content-Encoding"] == "gzip")
    }

    @Test func shortBodiesStayAsTheyAre() throws {
        let short = String(repeating: "a", count: 1023)
        let chunked = "Transfer-Encoding: chunked\r\n\r\n3ff\r\n\(short)\r\n0\r\n\r\n"
        for body in ["Content-Length: 1023\r\n\r\n\(short)", chunked] {
            let bench = try RouteHarness(
                RouteBehavior(compression: CompressionPolicy()), answering: "Content-Type: text/plain\r\n\(body)")
            let response = try bench.ask("/", fields: [Self.all])
            #expect(response.text == short && response["Vary"] == nil)
        }
    }

    @Test func fieldsSayWhatContentThereIs() throws {
        let fields = "Content-Type: text/css\r\nETag: \"a\"\r\nvary: Origin\r\nAccept-Ranges: bytes\r\nVary: X-A\r\n"
        let bench = try Self.bench(fields)
        for method in ["HEAD", "GET"] {
            let response = try bench.ask("/", method: method, fields: ["Accept-Encoding: br"])
            #expect(response["Content-Encoding"] == "br" && response["Content-Length"] == nil)
            #expect(response.all("ETag") == ["W/\"a\""] && response["Accept-Ranges"] == nil)
            #expect(response.all("Vary") == ["Origin, X-A, Accept-Encoding"])
        }
        let plain = try bench.ask("/", fields: ["Accept-Encoding: br", "Range: bytes=0-9"])
        #expect(plain.text == Self.page && plain["ETag"] == "\"a\"" && plain["Accept-Ranges"] == "bytes")
    }

    @Test func identityMakesRoomForTheCoding() throws {
        let bench = try Self.bench("Content-Type: text/html\r\nContent-Encoding: identity\r\n")
        #expect(try bench.ask("/", fields: ["Accept-Encoding: gzip"]).all("Content-Encoding") == ["gzip"])
    }

    /// A 304 may refer to a response that the gateway compressed.
    @Test func notModifiedAnswersNameTheSameValidator() throws {
        let bench = try RouteHarness(
            RouteBehavior(compression: CompressionPolicy()), status: 304, answering: "ETag: \"a\"\r\n\r\n")
        let response = try bench.ask("/", fields: ["Accept-Encoding: gzip", "If-None-Match: W/\"a\""])
        #expect(response["ETag"] == "W/\"a\"" && response["Vary"] == "Accept-Encoding")
        #expect(response["Content-Encoding"] == nil)
    }

    // Every body framing, engine and HTTP version.

    private enum Framing: CaseIterable { case length, chunks, close }

    private static func configuration(_ backend: TestBackend) -> GatewayConfiguration {
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.compression = CompressionPolicy()
        return configuration
    }

    /// A mix of text and incompressible bytes.
    private static let long: [UInt8] = {
        var noise: UInt32 = 1
        func next() -> UInt8 {
            noise = noise &* 1_664_525 &+ 1_013_904_223
            return UInt8(truncatingIfNeeded: noise >> 24)
        }
        return (0..<30).flatMap { part in
            part.isMultiple(of: 3) ? (0..<100_000).map { _ in next() } : Array(page.utf8)
        }
    }()

    @Test(arguments: ContentCoding.allCases, EngineHarness.engines)
    func longBodiesArriveWhole(coding: ContentCoding, engine: EngineKind) throws {
        for framing in Framing.allCases {
            let backend = try TestBackend { wire, _ in
                _ = try wire.message()
                let type = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n"
                switch framing {
                case .length: try wire.send("\(type)Content-Length: \(Self.long.count)\r\n\r\n")
                case .chunks: try wire.send("\(type)Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n")
                case .close: try wire.send("\(type)Connection: close\r\n\r\n")
                }
                for start in stride(from: 0, to: Self.long.count, by: 70_000) {
                    let part = Array(Self.long[start..<min(start + 70_000, Self.long.count)])
                    if framing == .chunks { try wire.send("\(String(part.count, radix: 16))\r\n") }
                    try wire.send(part)
                    if framing == .chunks { try wire.send("\r\n") }
                }
                if framing == .chunks { try wire.send("0\r\nX-Sum: 7\r\n\r\n") }
            }
            var options = ProxyOptions(limits: TestGateway.limits)
            options.engine = engine
            let gateway = try TestGateway(Self.configuration(backend), options: options)
            let client = try gateway.connect(receiveBuffer: 4096)
            let response = try client.get(fields: "Accept-Encoding: \(coding.rawValue)\r\n")
            #expect(response["Content-Encoding"] == coding.rawValue)
            #expect(DecodedBody.of(response.body, coding.rawValue)?.isSame(as: Self.long) == true, "\(framing)")
            let end = String(decoding: response.rawBody.suffix(12), as: UTF8.self)
            #expect(end.hasPrefix("X-Sum") == (framing == .chunks))
        }
    }

    /// An HTTP/1.0 client detects the end of the body by the close of the connection.
    @Test func oldClientsGetThemToo() throws {
        let backend = try TestBackend(answering: { _ in
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: \(Self.page.utf8.count)\r\n\r\n\(Self.page)"
        })
        let gateway = try TestGateway(Self.configuration(backend))
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.0\r\nHost: test\r\nConnection: keep-alive\r\nAccept-Encoding: gzip\r\n\r\n")
        let response = try client.message()
        #expect(response["Transfer-Encoding"] == nil && response["Connection"] == "close")
        #expect(DecodedBody.of(response.body, "gzip") == Array(Self.page.utf8))
    }

    @Test(arguments: ContentCoding.allCases) func streamsOfHTTP2GetThemToo(coding: ContentCoding) throws {
        let backend = try TestBackend { wire, _ in
            while true {
                _ = try wire.message()
                try wire.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n")
                try wire.send("Content-Length: \(Self.long.count)\r\n\r\n")
                try wire.send(Self.long)
            }
        }
        let client = try HTTP2TestPeer(try TestGateway(Self.configuration(backend), takesHTTP2: true))
        for stream in [UInt32(1), 3] {
            try client.request(stream, HTTP2TestPeer.get("/", [("accept-encoding", coding.rawValue)]))
            let response = try client.response(stream)
            #expect(response["content-encoding"] == coding.rawValue && response["content-length"] == nil)
            #expect(DecodedBody.of(response.body, coding.rawValue)?.isSame(as: Self.long) == true)
        }
    }

    /// The client must be able to decode the first part before the backend sends the rest.
    @Test(arguments: ContentCoding.allCases) func whatIsThereArrivesWhileTheBackendPauses(coding: ContentCoding) throws
    {
        let backend = try TestBackend { wire, backend in
            _ = try wire.message()
            try wire.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n")
            try wire.send("5\r\nfirst\r\n")
            guard backend.waitForGo() else { return }
            try wire.send("6\r\nsecond\r\n0\r\n\r\n")
        }
        let gateway = try TestGateway(Self.configuration(backend))
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nAccept-Encoding: \(coding.rawValue)\r\n\r\n")
        _ = try client.bytes(through: "\r\n\r\n")
        func chunk() throws -> [UInt8] {
            let line = String(decoding: try client.bytes(through: "\r\n").dropLast(2), as: UTF8.self)
            let size = try #require(Int(line, radix: 16))
            return Array(try client.bytes(count: size + 2).dropLast(2))
        }
        var body: [UInt8] = []
        while DecodedBody.of(body, coding.rawValue) != Array("first".utf8) { body += try chunk() }
        backend.go()
        while case let part = try chunk(), !part.isEmpty { body += part }
        #expect(DecodedBody.of(body, coding.rawValue) == Array("firstsecond".utf8))
    }

    @Test func beyondTheLimitResponsesGoOutAsTheyAre() throws {
        let backend = try TestBackend { wire, backend in
            let request = try wire.message()
            let type = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: \(Self.page.utf8.count)\r\n\r\n"
            try wire.send(type + Self.page.prefix(1000))
            if request.startLine.contains("/slow"), !backend.waitForGo() { return }
            try wire.send(String(Self.page.dropFirst(1000)))
        }
        var options = ProxyOptions(limits: TestGateway.limits)
        options.memory.compressors = 1
        let gateway = try TestGateway(Self.configuration(backend), options: options)
        let slow = try gateway.connect()
        try slow.send("GET /slow HTTP/1.1\r\nHost: test\r\nAccept-Encoding: gzip\r\n\r\n")
        #expect(String(decoding: try slow.bytes(through: "\r\n\r\n"), as: UTF8.self).contains("gzip"))
        let other = try gateway.connect().get(fields: "Accept-Encoding: gzip\r\n")
        #expect(other.text == Self.page && other["Content-Encoding"] == nil && other["Vary"] == "Accept-Encoding")
        #expect(gateway.pool.statistics.uncompressed == 1)
        backend.go()
        _ = try slow.bytes(through: "0\r\n\r\n")
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
        #expect(try gateway.connect().get(fields: "Accept-Encoding: gzip\r\n")["Content-Encoding"] == "gzip")
        let statistics = gateway.pool.statistics
        #expect(statistics.compressedFrom == UInt64(2 * Self.page.utf8.count))
        #expect(statistics.compressedTo < statistics.compressedFrom / 4)
    }
}
