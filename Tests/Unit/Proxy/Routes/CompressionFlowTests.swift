import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Compression of backend responses, tested through a real worker.
@Suite struct CompressionFlowTests {
    private static let page = (0..<200).map { "<p>Paragraph \($0) of a page</p>\n" }.joined()
    private static let acceptAll = "Accept-Encoding: gzip, deflate, br, zstd"

    private static func harness(
        _ fields: String = "Content-Type: text/html; charset=utf-8\r\n", status: Int = 200,
        by policy: CompressionPolicy = CompressionPolicy()
    ) throws -> RouteHarness {
        try RouteHarness(
            RouteBehavior(compression: policy), status: status,
            responding: "\(fields)Content-Length: \(page.utf8.count)\r\n\r\n\(page)")
    }

    @Test(arguments: [
        ("gzip", "gzip"), ("x-gzip", "gzip"), ("gzip, deflate, br, zstd", "zstd"), ("br;q=1.0, gzip;q=0.8", "br"),
        ("GZIP;q=0.5,br;q=0.4", "gzip"), ("*", "zstd"), ("zstd;q=0, *;q=0.1", "br"), ("gzip;q=0", nil), ("", nil),
        ("identity;q=1, gzip;q=0.5", nil), ("identity, gzip", "gzip"), ("deflate", nil), (nil, nil),
    ])
    func negotiatesTheClientsPreferredCoding(accepted: String?, coding: String?) throws {
        let response = try Self.harness().request("/", fields: accepted.map { ["Accept-Encoding: \($0)"] } ?? [])
        #expect(response["Content-Encoding"] == coding)
        #expect(response.all("Vary") == ["Accept-Encoding"])
        #expect((response["Content-Length"] == nil) == (coding != nil))
        #expect(DecodedBody.decode(response.body, coding) == Array(Self.page.utf8))
        #expect(coding == nil || response.body.count < Self.page.utf8.count / 4)
    }

    @Test func configuredOrderBreaksTies() throws {
        let harness = try Self.harness(by: CompressionPolicy(encodings: [.gzip, .br]))
        #expect(try harness.request("/", fields: [Self.acceptAll])["Content-Encoding"] == "gzip")
        #expect(try harness.request("/", fields: ["Accept-Encoding: zstd"])["Content-Encoding"] == nil)
    }

    @Test(arguments: [
        ("Content-Type: image/png\r\n", 200), ("Content-Type: text/event-stream\r\n", 200),
        ("Content-Type: application/grpc+proto\r\n", 200), ("", 200),
        ("Content-Type: text/html\r\nContent-Encoding: gzip\r\n", 200),
        ("Content-Type: text/html\r\nCache-Control: public, No-Transform\r\n", 200),
        ("Content-Type: text/html\r\nContent-Range: bytes 0-1/2\r\n", 206),
        ("Content-Type: text/html\r\nRepr-Digest: sha-256=:AA==:\r\n", 200),
    ])
    func doesNotCompressIneligibleResponses(fields: String, status: Int) throws {
        let policy = CompressionPolicy(types: ["text/*", "application/*"])
        let response = try Self.harness(fields, status: status, by: policy).request("/", fields: [Self.acceptAll])
        #expect(response.text == Self.page && response.status == status)
        #expect(response["Vary"] == nil && response["Content-Length"] == "\(Self.page.utf8.count)")
    }

    @Test func forwardsCompressedRequestsUnchanged() throws {
        let harness = try Self.harness()
        _ = try harness.request(
            "/", method: "POST", fields: [Self.acceptAll, "Content-Encoding: gzip"], body: "not even gzip")
        #expect(
            harness.lastBackendRequest?.text == "not even gzip"
                && harness.lastBackendRequest?["Content-Encoding"] == "gzip")
    }

    @Test func doesNotCompressShortBodies() throws {
        let short = String(repeating: "a", count: 1023)
        let chunked = "Transfer-Encoding: chunked\r\n\r\n3ff\r\n\(short)\r\n0\r\n\r\n"
        for body in ["Content-Length: 1023\r\n\r\n\(short)", chunked] {
            let harness = try RouteHarness(
                RouteBehavior(compression: CompressionPolicy()), responding: "Content-Type: text/plain\r\n\(body)")
            let response = try harness.request("/", fields: [Self.acceptAll])
            #expect(response.text == short && response["Vary"] == nil)
        }
    }

    @Test func adjustsHeadersOfCompressedResponse() throws {
        let fields = "Content-Type: text/css\r\nETag: \"a\"\r\nvary: Origin\r\nAccept-Ranges: bytes\r\nVary: X-A\r\n"
        let harness = try Self.harness(fields)
        for method in ["HEAD", "GET"] {
            let response = try harness.request("/", method: method, fields: ["Accept-Encoding: br"])
            #expect(response["Content-Encoding"] == "br" && response["Content-Length"] == nil)
            #expect(response.all("ETag") == ["\"a-gw-br\""] && response["Accept-Ranges"] == nil)
            #expect(response.all("Vary") == ["Origin, X-A, Accept-Encoding"])
        }
        let plain = try harness.request("/", fields: ["Accept-Encoding: br", "Range: bytes=0-9"])
        #expect(plain.text == Self.page && plain["ETag"] == "\"a\"" && plain["Accept-Ranges"] == "bytes")
    }

    @Test func replacesIdentityContentEncoding() throws {
        let harness = try Self.harness("Content-Type: text/html\r\nContent-Encoding: identity\r\n")
        #expect(try harness.request("/", fields: ["Accept-Encoding: gzip"]).all("Content-Encoding") == ["gzip"])
    }

    /// A 304 has the tag that the client has sent, whether or not the gateway has compressed its body.
    @Test(arguments: [("\"a-gw-gzip\"", "\"a\""), ("\"a\"", "\"a\"")])
    func notModifiedResponseHasTheClientsTag(tag: String, backendTag: String) throws {
        let harness = try RouteHarness(
            RouteBehavior(compression: CompressionPolicy()), status: 304, responding: "ETag: \"a\"\r\n\r\n")
        let response = try harness.request("/", fields: ["Accept-Encoding: gzip", "If-None-Match: \(tag)"])
        #expect(harness.lastBackendRequest?.all("If-None-Match") == [backendTag])
        #expect(response["ETag"] == tag && response["Vary"] == "Accept-Encoding")
        #expect(response["Content-Encoding"] == nil)
    }

    @Test(arguments: [
        ("PUT", "If-Match: \"a-gw-br\"", "", "If-Match: \"a\""),
        ("PUT", "If-Match: \"x,y\" , \"a-gw-zstd\",W/\"b\"", "", "If-Match: \"x,y\", \"a\", W/\"b\""),
        ("PUT", "If-Match: W/\"a\"", "", "If-Match: W/\"a\""),
        ("PUT", "If-Match: \"a-gzip\"", "", "If-Match: \"a-gzip\""),
        ("GET", "If-None-Match: \"a-gw-br\"", "", "If-None-Match: \"a-gw-br\""),
        ("GET", "If-Match: \"a-gw-gzip\"", "Range: bytes=9-", "If-Match: \"a-gw-gzip\""),
        ("GET", "If-Range: \"a-gw-gzip\"", "Range: bytes=9-", "If-Range: \"a-gw-gzip\""),
    ])
    func restoresTheBackendsTags(method: String, sent: String, other: String, received: String) throws {
        let harness = try Self.harness()
        _ = try harness.request(
            "/", method: method, fields: ["Accept-Encoding: gzip", sent, other].filter { $0 != "" })
        #expect(harness.lastBackendRequest?.fields.filter { $0.hasPrefix("If-") } == [received])
    }

    @Test(arguments: [
        ("text/css", HeaderEdits(set: [.line("Cache-Control", "no-transform")]), false),
        ("text/css", HeaderEdits(set: [.line("Content-Type", "image/png")]), false),
        ("image/png", HeaderEdits(set: [.line("Content-Type", "text/css")]), true),
        ("text/css\r\nCache-Control: no-transform", HeaderEdits(remove: ["Cache-Control"]), true),
    ])
    func decidesByTheHeadersThatTheClientGets(type: String, edits: HeaderEdits, isCompressed: Bool) throws {
        let harness = try RouteHarness(
            RouteBehavior(responseHeaders: edits, compression: CompressionPolicy()),
            responding: "Content-Type: \(type)\r\nContent-Length: \(Self.page.utf8.count)\r\n\r\n\(Self.page)")
        let response = try harness.request("/", fields: ["Accept-Encoding: gzip"])
        #expect((response["Content-Encoding"] == "gzip") == isCompressed && response.all("Content-Type").count == 1)
    }

    // Every body framing, engine and HTTP version.

    private enum Framing: CaseIterable { case length, chunks, close }

    private static func configuration(_ backend: TestBackend) -> GatewayConfiguration {
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.compression = CompressionPolicy()
        return configuration
    }

    /// A mix of text and incompressible bytes.
    private static let largeBody: [UInt8] = {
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
    func largeBodiesArriveComplete(coding: ContentCoding, engine: IOEngineKind) throws {
        for framing in Framing.allCases {
            let backend = try TestBackend { socket, _ in
                _ = try socket.readMessage()
                let type = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n"
                switch framing {
                case .length: try socket.send("\(type)Content-Length: \(Self.largeBody.count)\r\n\r\n")
                case .chunks: try socket.send("\(type)Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n")
                case .close: try socket.send("\(type)Connection: close\r\n\r\n")
                }
                for start in stride(from: 0, to: Self.largeBody.count, by: 70_000) {
                    let part = Array(Self.largeBody[start..<min(start + 70_000, Self.largeBody.count)])
                    if framing == .chunks { try socket.send("\(String(part.count, radix: 16))\r\n") }
                    try socket.send(part)
                    if framing == .chunks { try socket.send("\r\n") }
                }
                if framing == .chunks { try socket.send("0\r\nX-Sum: 7\r\n\r\n") }
            }
            var options = DataPlaneOptions(limits: TestGateway.limits)
            options.engine = engine
            let gateway = try TestGateway(Self.configuration(backend), options: options)
            let client = try gateway.connect(receiveBuffer: 4096)
            let response = try client.get(fields: "Accept-Encoding: \(coding.rawValue)\r\n")
            #expect(response["Content-Encoding"] == coding.rawValue)
            #expect(
                DecodedBody.decode(response.body, coding.rawValue)?.isSame(as: Self.largeBody) == true, "\(framing)")
            let end = String(decoding: response.rawBody.suffix(12), as: UTF8.self)
            #expect(end.hasPrefix("X-Sum") == (framing == .chunks))
        }
    }

    /// An HTTP/1.0 client detects the end of the body by the close of the connection.
    @Test func compressesForHTTP10Clients() throws {
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: \(Self.page.utf8.count)\r\n\r\n\(Self.page)"
        })
        let gateway = try TestGateway(Self.configuration(backend))
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.0\r\nHost: test\r\nConnection: keep-alive\r\nAccept-Encoding: gzip\r\n\r\n")
        let response = try client.readMessage()
        #expect(response["Transfer-Encoding"] == nil && response["Connection"] == "close")
        #expect(DecodedBody.decode(response.body, "gzip") == Array(Self.page.utf8))
    }

    @Test(arguments: ContentCoding.allCases) func compressesOverHTTP2(coding: ContentCoding) throws {
        let backend = try TestBackend { socket, _ in
            while true {
                _ = try socket.readMessage()
                try socket.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n")
                try socket.send("Content-Length: \(Self.largeBody.count)\r\n\r\n")
                try socket.send(Self.largeBody)
            }
        }
        let client = try HTTP2TestPeer(try TestGateway(Self.configuration(backend), acceptsHTTP2: true))
        for stream in [UInt32(1), 3] {
            try client.sendRequest(stream, HTTP2TestPeer.get("/", [("accept-encoding", coding.rawValue)]))
            let response = try client.readResponse(stream)
            #expect(response["content-encoding"] == coding.rawValue && response["content-length"] == nil)
            #expect(DecodedBody.decode(response.body, coding.rawValue)?.isSame(as: Self.largeBody) == true)
        }
    }

    /// The client must be able to decode the first part before the backend sends the rest.
    @Test(arguments: ContentCoding.allCases) func flushesOutputWhileTheBackendPauses(coding: ContentCoding) throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n")
            try socket.send("5\r\nfirst\r\n")
            guard backend.waitForRelease() else { return }
            try socket.send("6\r\nsecond\r\n0\r\n\r\n")
        }
        let gateway = try TestGateway(Self.configuration(backend))
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nAccept-Encoding: \(coding.rawValue)\r\n\r\n")
        _ = try client.readBytes(through: "\r\n\r\n")
        func chunk() throws -> [UInt8] {
            let line = String(decoding: try client.readBytes(through: "\r\n").dropLast(2), as: UTF8.self)
            let size = try #require(Int(line, radix: 16))
            return Array(try client.readBytes(count: size + 2).dropLast(2))
        }
        var body: [UInt8] = []
        while DecodedBody.decode(body, coding.rawValue) != Array("first".utf8) { body += try chunk() }
        backend.release()
        while case let part = try chunk(), !part.isEmpty { body += part }
        #expect(DecodedBody.decode(body, coding.rawValue) == Array("firstsecond".utf8))
    }

    @Test func sendsUncompressedWhenAllCompressorsAreBusy() throws {
        let backend = try TestBackend { socket, backend in
            let request = try socket.readMessage()
            let type = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: \(Self.page.utf8.count)\r\n\r\n"
            try socket.send(type + Self.page.prefix(1000))
            if request.startLine.contains("/slow"), !backend.waitForRelease() { return }
            try socket.send(String(Self.page.dropFirst(1000)))
        }
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.memory.maxCompressors = 1
        let gateway = try TestGateway(Self.configuration(backend), options: options)
        let slow = try gateway.connect()
        try slow.send("GET /slow HTTP/1.1\r\nHost: test\r\nAccept-Encoding: gzip\r\n\r\n")
        #expect(String(decoding: try slow.readBytes(through: "\r\n\r\n"), as: UTF8.self).contains("gzip"))
        let other = try gateway.connect().get(fields: "Accept-Encoding: gzip\r\n")
        #expect(other.text == Self.page && other["Content-Encoding"] == nil && other["Vary"] == "Accept-Encoding")
        #expect(gateway.pool.statistics.compressionsSkipped == 1)
        backend.release()
        _ = try slow.readBytes(through: "0\r\n\r\n")
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
        #expect(try gateway.connect().get(fields: "Accept-Encoding: gzip\r\n")["Content-Encoding"] == "gzip")
        let statistics = gateway.pool.statistics
        #expect(statistics.compressionInputBytes == UInt64(2 * Self.page.utf8.count))
        #expect(statistics.compressionOutputBytes < statistics.compressionInputBytes / 4)
    }
}
