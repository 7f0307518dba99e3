import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Client requests over HTTP/2, tested through a real worker.
@Suite struct HTTP2FlowTests {
    private typealias Frame = HTTP2TestPeer.Frame

    private static func open(_ backend: TestBackend) throws -> (TestGateway, HTTP2TestPeer) {
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        return (gateway, try HTTP2TestPeer(gateway))
    }

    @Test func forwardsRequestAndResponse() throws {
        let backend = try TestBackend(named: "one")
        let (gateway, client) = try Self.open(backend)
        try client.sendRequest(1, HTTP2TestPeer.get("/a?b=c", [("x-own", "1")]))
        let response = try client.readResponse(1)
        #expect(response.status == 200)
        #expect(response.text == "one")
        #expect(response["x-backend"] == "one")
        #expect(response["connection"] == nil)
        let request = try #require(backend.requests.first)
        #expect(request.startLine == "GET /a?b=c HTTP/1.1")
        #expect(request["host"] == "test")
        #expect(request["x-own"] == "1")
        #expect(request["x-forwarded-proto"] == gateway.scheme)
    }

    @Test func manyRequestsShareAConnection() throws {
        let backend = try TestBackend(responding: {
            let path = $0.startLine.split(separator: " ")[1]
            return "HTTP/1.1 200 OK\r\nContent-Length: \(path.utf8.count)\r\n\r\n\(path)"
        })
        let (gateway, client) = try Self.open(backend)
        for round in 0..<3 {
            let streams = (0..<100).map { UInt32(1 + 2 * (100 * round + $0)) }
            for stream in streams { try client.sendRequest(stream, HTTP2TestPeer.get("/\(stream)")) }
            var texts: [UInt32: String] = [:]
            // Skip the heads, because HPACK would require decoding them in the order in which they were sent.
            while texts.count < streams.count {
                let frame = try client.next { $0.kind == .headers || $0.kind == .data }
                if frame.kind == .data {
                    texts[frame.stream, default: ""] += String(decoding: frame.payload, as: UTF8.self)
                }
            }
            #expect(streams.allSatisfy { texts[$0] == "/\($0)" })
        }
        #expect(gateway.pool.statistics.connectionsAccepted == 1)
        #expect(gateway.pool.statistics.requests == 300)
    }

    @Test func forwardsBodiesInBothDirections() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(request.body.count)\r\n\r\n")
                try socket.send(request.body)
            }
        }
        let (_, client) = try Self.open(backend)
        let body = (0..<50_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        for (stream, length) in [(UInt32(1), [("content-length", "50000")]), (3, [])] {
            try client.sendRequest(stream, HTTP2TestPeer.post("/", length), ends: false)
            for start in stride(from: 0, to: body.count, by: 10_000) {
                let isLast = start + 10_000 == body.count
                try client.send(
                    Frame(.data, flags: isLast ? 1 : 0, stream: stream, Array(body[start..<start + 10_000])))
            }
            let response = try client.readResponse(stream)
            #expect(response.status == 200)
            #expect(response.body == body)
        }
        #expect(backend.requests.map { $0["content-length"] } == ["50000", nil])
        #expect(backend.requests.map { $0["transfer-encoding"] } == [nil, "chunked"])
    }

    @Test func largeResponseWaitsForTheClientsWindow() throws {
        let count = 3 << 20
        let backend = try TestBackend { socket, _ in
            while true {
                _ = try socket.readMessage()
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(count)\r\n\r\n")
                try socket.send([UInt8](repeating: 97, count: count))
            }
        }
        let (_, client) = try Self.open(backend)
        client.sendsWindowUpdates = false
        try client.sendRequest(1, HTTP2TestPeer.get())
        var received = 0
        while received < 65_535 { received += try client.next(.data).payload.count }
        #expect(received == 65_535)
        // Another request is served in the meantime, because HEADERS frames are not flow-controlled.
        try client.sendRequest(3, [(":method", "HEAD"), (":scheme", "https"), (":authority", "test"), (":path", "/")])
        let head = try client.next(.headers, on: 3)
        #expect(head.endsStream)
        client.sendsWindowUpdates = true
        let increment = Frame.number(UInt32(received))
        try client.send(Frame(.windowUpdate, stream: 0, increment), Frame(.windowUpdate, stream: 1, increment))
        while received < count { received += try client.next(.data).payload.count }
        #expect(received == count)
    }

    @Test func forwardsTrailersInBothDirections() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                try socket.send(
                    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n"
                        + "2\r\nok\r\n0\r\nX-Sum: 7\r\ngrpc-status: 0\r\n\r\n")
            }
        }
        let (_, client) = try Self.open(backend)
        try client.sendRequest(1, HTTP2TestPeer.post("/", [("te", "trailers"), ("trailer", "x-count")]), ends: false)
        try client.send(
            Frame(.data, stream: 1, Array("abc".utf8)),
            Frame(.headers, flags: 5, stream: 1, HTTP2TestPeer.headerBlock([("x-count", "3")])))
        let response = try client.readResponse(1)
        #expect(response.text == "ok")
        #expect(response.trailers.map(\.name) == ["x-sum", "grpc-status"])
        #expect(response.trailers.map(\.value) == ["7", "0"])
        let request = try #require(backend.requests.first)
        #expect(request.text == "abc")
        #expect(request["te"] == "trailers")
        #expect(String(decoding: request.rawBody, as: UTF8.self).hasSuffix("0\r\nx-count: 3\r\n\r\n"))
    }

    @Test func forwardsInterimAndBodilessResponses() throws {
        let backend = try TestBackend(responding: { request in
            request.startLine.hasPrefix("HEAD")
                ? "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n"
                : "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n"
        })
        let (_, client) = try Self.open(backend)
        try client.sendRequest(1, HTTP2TestPeer.get())
        let empty = try client.readResponse(1)
        #expect(empty.interimStatuses == [103])
        #expect(empty.status == 204)
        try client.sendRequest(3, [(":method", "HEAD"), (":scheme", "https"), (":authority", "test"), (":path", "/")])
        let head = try client.readResponse(3)
        #expect(head["content-length"] == "12")
        #expect(head.body.isEmpty)
    }

    @Test func joinsCookieFields() throws {
        let backend = try TestBackend(named: "one")
        let (_, client) = try Self.open(backend)
        try client.sendRequest(1, HTTP2TestPeer.get("/", [("cookie", "a=1"), ("x-own", "1"), ("cookie", "b=2")]))
        #expect(try client.readResponse(1).status == 200)
        #expect(backend.requests.first?.all("cookie") == ["a=1; b=2"])
    }

    @Test func localErrorsHaveTheExpectedStatus() throws {
        let gateway = try TestGateway([], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(try client.readResponse(1).status == 503)
        try client.sendRequest(3, HTTP2TestPeer.get("/" + String(repeating: "a", count: 9000)))
        #expect(try client.readResponse(3).status == 414)
        try client.sendRequest(5, HTTP2TestPeer.get("/", [("x-long", String(repeating: "a", count: 15_000))]))
        #expect(try client.readResponse(5).status == 503)
        try client.sendRequest(7, [(":method", "CONNECT"), (":authority", "test:80")])
        #expect(try client.readResponse(7).status == 501)
    }

    @Test func cancelledStreamClosesItsBackendConnection() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            backend.record(TestSocket.Message(startLine: "end", fields: [], body: try socket.readToEnd(), rawBody: []))
        }
        let (gateway, client) = try Self.open(backend)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(gateway.wait { backend.requests.count == 1 })
        try client.send(Frame(.reset, stream: 1, Frame.number(8)))
        #expect(gateway.wait { backend.requests.count == 2 })
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        #expect(gateway.pool.statistics.clientConnections == 1)
    }
}
