import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// Requests to backends over HTTP/2, tested through a real worker.
@Suite struct HTTP2BackendTests {
    private typealias Frame = HTTP2TestPeer.Frame

    /// RFC 9113 section 7.
    private enum ErrorCode: UInt32 {
        case noError = 0
        case internalError = 2
        case refusedStream = 7
    }

    private static func gateway(
        _ backend: TestBackend, _ version: BackendProtocol = .http2, retries: Int = 2,
        tls settings: TLSClientSettings? = nil
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address], retries: retries)
        configuration.upstreams[0].version = version
        configuration.upstreams[0].tls = settings
        let securities = try settings.map { UpstreamTLSClientTable([$0: .tls(try TLSClientContext($0))]) } ?? .none
        return try TestGateway(configuration, securities: securities, acceptsHTTP2: true)
    }

    private static func gatewayWithoutSafeIdleTime(_ backend: TestBackend) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].version = .http2
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.timings.safeIdleTime = .zero
        return try TestGateway(configuration, options: options)
    }

    /// Responds to every request with `text`, or echoes the request body if `text` is nil.
    private static func serve(_ socket: TestSocket, _ text: String? = nil) throws {
        let peer = try HTTP2TestPeer(serving: socket)
        while true {
            let request = try peer.readRequest()
            if let text {
                try peer.respond(request, text)
            } else {
                try peer.sendHead(to: request)
                try peer.sendBody(to: request, request.body)
            }
        }
    }

    @Test func manyRequestsShareAConnection() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let request = try peer.readRequest()
                let names = request.fields.map(\.name)
                #expect(Array(names.prefix(4)) == [":method", ":scheme", ":path", ":authority"])
                #expect(!names.contains("host") && !names.contains("connection"))
                #expect(request[":authority"] == "test" && request["x-forwarded-for"] == "127.0.0.1")
                try peer.respond(request, "\(request[":method"]!) \(request[":path"]!)")
            }
        }
        let gateway = try Self.gateway(backend)
        for index in 0..<5 {
            let client = try gateway.connect()
            for _ in 0..<3 { #expect(try client.get("/a?\(index)").text == "GET /a?\(index)") }
        }
        #expect(backend.connectionCount == 1)
        #expect(gateway.pool.statistics.backendConnects == 1)
        #expect(gateway.wait { gateway.pool.statistics.backendStreams == 0 })
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test(arguments: [0, 1, 70_000, 1_000_000])
    func forwardsBodiesInBothDirections(count: Int) throws {
        let backend = try TestBackend { socket, _ in try Self.serve(socket) }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        let body = [UInt8].counting(by: 31, count: count)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: \(count)\r\n\r\n")
        try client.send(body)
        #expect(try client.readMessage().body.isSame(as: body))
        let chunk = count == 0 ? [] : Array("\(String(count, radix: 16))\r\n".utf8) + body + Array("\r\n".utf8)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n")
        try client.send(chunk + Array("0\r\n\r\n".utf8))
        #expect(try client.readMessage().body.isSame(as: body))
    }

    /// The backend allows three concurrent streams per connection.
    @Test func opensAnotherConnectionAtTheStreamLimit() throws {
        let backend = try TestBackend { socket, backend in
            let number = backend.connectionCount
            let peer = try HTTP2TestPeer(serving: socket, settings: [0, 3, 0, 0, 0, 3])
            let requests = try (0..<(number == 3 ? 1 : 3)).map { _ in try peer.readRequest() }
            for _ in requests {
                backend.record(TestSocket.Message(startLine: "\(number)", fields: [], body: [], rawBody: []))
            }
            guard backend.waitForRelease() else { return }
            for request in requests { try peer.respond(request, "\(number)") }
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let clients = try (0..<7).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { backend.requests.count == 7 })
        #expect(gateway.pool.statistics.backendStreams == 7)
        backend.release()
        #expect(try clients.map { try $0.readMessage().text }.sorted() == ["1", "1", "1", "2", "2", "2", "3"])
        #expect(backend.connectionCount == 3)
    }

    @Test func forwardsTrailersInBothDirections() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let request = try peer.readRequest()
            #expect(request.trailers.map(\.name) == ["x-sum"] && request["te"] == "trailers")
            try peer.sendHead(to: request, [("content-type", "application/grpc"), ("content-length", "2")])
            try peer.sendBody(to: request, Array("ok".utf8), ends: false)
            try peer.send(HTTP2TestPeer.trailersFrame([("grpc-status", "0")], on: request.stream))
            let last = try peer.readRequest()
            try peer.sendHead(to: last, [("grpc-status", "5")], ends: true)
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try client.send(
            "POST / HTTP/1.1\r\nHost: test\r\nTE: trailers\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX-Sum: 1\r\n\r\n")
        let response = String(decoding: try client.readBytes(through: "grpc-status: 0\r\n\r\n"), as: UTF8.self)
        #expect(response.contains("2\r\nok\r\n0\r\n") && !response.lowercased().contains("content-length"))
        let trailersOnly = try client.get()
        #expect(
            trailersOnly["grpc-status"] == "5" && trailersOnly.body.isEmpty && trailersOnly["content-length"] == "0")
    }

    /// A truncated trailer section must not be forwarded as if it were complete.
    @Test func oversizedTrailerFailsTheResponse() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let request = try peer.readRequest()
            try peer.sendHead(to: request)
            // HPACK stores the field and repeats it with one byte each time.
            let field = [0x40] + HTTP2TestPeer.headerBlock([("x", String(repeating: "a", count: 4000))])[1...]
            let flags = HTTP2TestPeer.endHeaders | HTTP2TestPeer.endStream
            try peer.send(
                Frame(.headers, flags: flags, stream: request.stream, field + [UInt8](repeating: 0x80 | 62, count: 9)))
            _ = try peer.next(.goAway)
        }
        let client = try HTTP2TestPeer(try Self.gateway(backend, retries: 0))
        try client.sendRequest(1, HTTP2TestPeer.post())
        let response = try client.readResponse(1)
        #expect(response.trailers.isEmpty && (response.status == 502 || response.reset != nil))
    }

    /// Both sides use HTTP/2 and take turns sending messages.
    @Test func proxiesBidirectionalGRPCStream() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let head = try peer.next(.headers)
            let request = HTTP2TestPeer.Request(stream: head.stream, fields: try peer.inflate(head))
            #expect(request["te"] == "trailers" && request["grpc-timeout"] == "20S")
            try peer.sendHead(to: request, [("content-type", "application/grpc")])
            while true {
                let frame = try peer.next(.data, on: head.stream)
                if !frame.payload.isEmpty { try peer.send(Frame(.data, stream: head.stream, frame.payload)) }
                if frame.endsStream { break }
            }
            try peer.send(HTTP2TestPeer.trailersFrame([("grpc-status", "0")], on: head.stream))
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try HTTP2TestPeer(gateway)
        let fields = [("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", "20S")]
        try client.sendRequest(1, HTTP2TestPeer.post("/a.B/C", fields), ends: false)
        for text in ["one", "two", "three"] {
            try client.send(Frame(.data, stream: 1, Array(text.utf8)))
            #expect(try client.next(.data, on: 1).payload == Array(text.utf8))
        }
        try client.send(Frame(.data, flags: HTTP2TestPeer.endStream, stream: 1))
        let response = try client.readResponse(1)
        #expect(response.status == 200 && response.trailers.map(\.value) == ["0"])
    }

    @Test(arguments: [("no user: ", "no user:"), (" ", ""), (" a\r\nb: c", nil)] as [(String, String?)])
    func trimsWhitespaceAroundFieldValues(sent: String, forwarded: String?) throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            try peer.sendHead(to: try peer.readRequest(), [("grpc-status", "5"), ("grpc-message", sent)], ends: true)
            _ = try peer.next(.goAway)
        }
        let client = try HTTP2TestPeer(try Self.gateway(backend, retries: 0))
        try client.sendRequest(1, HTTP2TestPeer.post())
        let response = try client.readResponse(1)
        #expect(response.status == (forwarded == nil ? 502 : 200) && response["grpc-message"] == forwarded)
    }

    @Test func localGRPCErrorIsTrailersOnly() throws {
        let backend = try TestBackend { _, _ in }
        let gateway = try Self.gateway(backend, retries: 0)
        let client = try HTTP2TestPeer(gateway)
        let fields = [("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", "100m")]
        try client.sendRequest(1, HTTP2TestPeer.post("/a.B/C", fields))
        let head = try client.next(.headers, on: 1)
        let response = Dictionary(uniqueKeysWithValues: try client.inflate(head).map { ($0.name, $0.value) })
        #expect(head.endsStream && response[":status"] == "200" && response["content-type"] == "application/grpc")
        // The gateway may wait for an unreachable backend until the call's deadline.
        #expect(["4", "14"].contains(response["grpc-status"]))
    }

    /// The backend has not processed the request, so even a POST is retried on another connection.
    @Test(arguments: [false, true])
    func retriesRefusedStream(byGoAway: Bool) throws {
        let backend = try TestBackend { socket, backend in
            if backend.connectionCount > 1 { return try Self.serve(socket, "second") }
            let peer = try HTTP2TestPeer(serving: socket)
            try peer.respond(try peer.readRequest(), "first")
            let request = try peer.readRequest()
            let code = Frame.number(ErrorCode.refusedStream.rawValue)
            try peer.send(
                byGoAway
                    ? Frame(.goAway, Frame.number(request.stream - 2) + Frame.number(ErrorCode.noError.rawValue))
                    : Frame(.reset, stream: request.stream, code))
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        for text in ["first", "second", "second"] {
            try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\n1")
            #expect(try client.readMessage().text == text)
        }
        #expect(gateway.failures(backend.address) == 0 && backend.connectionCount == 2)
    }

    @Test func retriesResetStreamOnlyIfIdempotent() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let request = try peer.readRequest()
                let isFirst = request[":path"] == "/" && request.stream == 1
                if isFirst || request[":method"] == "POST" {
                    try peer.send(Frame(.reset, stream: request.stream, Frame.number(ErrorCode.internalError.rawValue)))
                } else {
                    try peer.respond(request, "again")
                }
            }
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get().text == "again")
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\n1")
        #expect(try client.readMessage().status == 502)
    }

    @Test func aBackendThatResetsEveryStreamIsEjected() throws {
        let good = try TestBackend { socket, _ in try Self.serve(socket, "good") }
        let broken = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let request = try peer.readRequest()
                try peer.send(Frame(.reset, stream: request.stream, Frame.number(ErrorCode.internalError.rawValue)))
            }
        }
        var configuration = TestGateway.configuration([good.address, broken.address], retries: 0)
        configuration.upstreams[0].version = .http2
        let gateway = try TestGateway(configuration)
        for _ in 0..<20 { _ = try gateway.connect().get() }
        #expect(gateway.ejections(broken.address) == 1 && gateway.ejections(good.address) == 0)
    }

    @Test func oneForgottenConnectionInvalidatesTheOthers() throws {
        let backend = try TestBackend { socket, backend in
            if backend.connectionCount > 2 { return try Self.serve(socket, "new") }
            let oneStream: [UInt8] = [0, 3, 0, 0, 0, 1]
            let peer = try HTTP2TestPeer(serving: socket, settings: oneStream)
            let request = try peer.readRequest()
            backend.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
            guard backend.waitForRelease() else { return }
            try peer.respond(request, "old")
            // The reply acknowledges the response, which the kernel would otherwise keep retransmitting.
            try peer.send(Frame(.ping, [UInt8](repeating: 0, count: 8)))
            _ = try peer.next(.ping)
            try socket.dropIncomingPackets()
            backend.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
            _ = try peer.next(.goAway)
        }
        let routes =
            "{ path: '/', upstream: 'main' }, { path: '/brief', upstream: 'main', timeouts: { response: '3s' } }"
        let upstreams = "upstreams: [{ name: 'main', protocol: 'http2', backends: ['\(backend.address)'] }]"
        let gateway = try TestGateway(RouteFile.read(routes, upstreams))
        let clients = try (0..<2).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(backend.waitForRequests(2))
        backend.release()
        for client in clients { #expect(try client.readMessage().text == "old") }
        #expect(backend.waitForRequests(4))
        try clients[0].send("POST /brief HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        #expect(try clients[0].readMessage().status == 504)
        try clients[1].send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        #expect(try clients[1].readMessage().text == "new")
    }

    @Test func aPOSTReplacesAConnectionThatHasBeenIdle() throws {
        let backend = try TestBackend { socket, backend in
            if backend.connectionCount > 1 { return try Self.serve(socket, "new") }
            let peer = try HTTP2TestPeer(serving: socket)
            try peer.respond(try peer.readRequest(), "old")
            // The reply acknowledges the response, which the kernel would otherwise keep retransmitting.
            try peer.send(Frame(.ping, [UInt8](repeating: 0, count: 8)))
            _ = try peer.next(.ping)
            try socket.dropIncomingPackets()
            backend.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gatewayWithoutSafeIdleTime(backend)
        let client = try gateway.connect()
        #expect(try client.get().text == "old")
        #expect(backend.waitForRequests(1))
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        #expect(try client.readMessage().text == "new")
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 1 })
    }

    @Test func silentPOSTsShareAConnection() throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                _ = try peer.readRequest()
                backend.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
            }
        }
        let gateway = try Self.gatewayWithoutSafeIdleTime(backend)
        let clients = try (0..<3).map { _ in try gateway.connect() }
        for (earlier, client) in clients.enumerated() {
            try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
            #expect(backend.waitForRequests(earlier + 1))
        }
        #expect(backend.connectionCount == 1)
    }

    @Test(arguments: [("GET", "text/plain"), ("POST", "application/grpc")])
    func otherRequestsKeepAnIdleConnection(method: String, type: String) throws {
        let backend = try TestBackend { socket, _ in try Self.serve(socket, "ok") }
        let gateway = try Self.gatewayWithoutSafeIdleTime(backend)
        for _ in 0..<3 {
            let client = try gateway.connect()
            let fields = "Host: test\r\nTE: trailers\r\nContent-Type: \(type)\r\nContent-Length: 0\r\n"
            try client.send("\(method) / HTTP/1.1\r\n\(fields)\r\n")
            #expect(try client.readMessage().status == 200)
        }
        #expect(backend.connectionCount == 1)
    }

    @Test func aLostConnectionIsReplaced() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            try peer.respond(try peer.readRequest(), "once")
        }
        let gateway = try Self.gateway(backend)
        for count in 1...3 {
            #expect(try gateway.connect().get().text == "once")
            #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
            #expect(backend.connectionCount == count)
        }
        #expect(gateway.failures(backend.address) == 0)
    }

    @Test func backendWithoutHTTP2IsUnreachable() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            _ = try socket.readToEnd()
        }
        let gateway = try Self.gateway(backend, retries: 0)
        var configuration = TestGateway.configuration([backend.address], retries: 0)
        configuration.upstreams[0].version = .http2
        configuration.upstreams[0].retry.waitForBackend = .zero
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try gateway.connect().get().status == 502)
        #expect(gateway.avoidance(backend.address)?.description.contains("Protocol not supported") == true)
    }

    @Test(arguments: [false, true])
    func negotiatesVersionByALPN(hasHTTP2: Bool) throws {
        let pki = try TestPKI(["api.test"])
        let server = try pki.server { $0.supportsHTTP2 = hasHTTP2 }
        let backend = try TestBackend(tls: server) { socket, _ in
            if hasHTTP2 { return try Self.serve(socket, "2") }
            while true {
                _ = try socket.readMessage()
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n1")
            }
        }
        let settings = TLSClientSettings(authority: pki.authorityFile, serverName: "api.test")
        let gateway = try Self.gateway(backend, .auto, tls: settings)
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == (hasHTTP2 ? "2" : "1")) }
        // With HTTP/1.1, the first connection only served to discover the backend's protocol.
        #expect(backend.connectionCount == (hasHTTP2 ? 1 : 2))
    }

    /// Both requests share one backend connection.
    @Test func slowClientDoesNotBlockOtherStreams() throws {
        let count = 3_000_000
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let slow = try peer.readRequest()
            try peer.sendHead(to: slow, [("content-length", "\(count)")])
            try peer.sendBody(to: slow, [UInt8](repeating: 1, count: HTTP2TestPeer.streamWindow), ends: false)
            try peer.respond(try peer.readRequest(), "fast")
            let rest = [UInt8](repeating: 2, count: count - HTTP2TestPeer.streamWindow)
            try peer.sendBody(to: slow, rest, alreadySent: HTTP2TestPeer.streamWindow)
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let slow = try gateway.connect(receiveBuffer: 4096)
        try slow.send(TestSocket.get)
        _ = try slow.readBytes(through: "\r\n\r\n")
        #expect(try gateway.connect().get().text == "fast")
        let body = try slow.readBytes(count: count)
        #expect(body.first == 1 && body.last == 2 && backend.connectionCount == 1)
    }

    @Test func interimHeadsDoNotPileUpForAClientThatDoesNotRead() throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            let request = try peer.readRequest()
            let ping = Frame(.ping, [UInt8](repeating: 0, count: 8))
            for _ in 0..<200 {
                try peer.sendHead(to: request, status: 103, [("link", String(repeating: "a", count: 8000))])
                try peer.send(ping)
                _ = try peer.next(.ping)
            }
            let block = HTTP2TestPeer.headerBlock([(":status", "103")])
            let head = Frame(.headers, flags: HTTP2TestPeer.endHeaders, stream: request.stream, block).bytes
            let heads = (0..<1000).flatMap { _ in head }
            for _ in 0..<300 { try socket.send(heads) }
            _ = try peer.next(.reset, on: request.stream)
            backend.record(TestSocket.Message(startLine: "reset", fields: [], body: [], rawBody: []))
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect(receiveBuffer: 4096)
        try client.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        withExtendedLifetime(client) {}
    }

    @Test func completesResponsesWithoutABody() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let request = try peer.readRequest()
                let status = request[":path"] == "/204" ? 204 : 200
                let length = request[":method"] == "HEAD" ? [("content-length", "7")] : []
                try peer.sendHead(to: request, status: status, length)
                // Some servers end a stream with a separate, empty DATA frame.
                try peer.send(Frame(.data, flags: HTTP2TestPeer.endStream, stream: request.stream))
            }
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        for _ in 0..<3 {
            #expect(try client.get("/204").status == 204)
            try client.send("HEAD / HTTP/1.1\r\nHost: test\r\n\r\n")
            #expect(try client.readMessage(hasBody: false)["content-length"] == "7")
            #expect(try client.get().body.isEmpty)
        }
        #expect(gateway.wait { gateway.pool.statistics.backendStreams == 0 } && backend.connectionCount == 1)
    }

    @Test func forwardsExpectContinue() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let head = try peer.next(.headers)
            #expect(try peer.inflate(head).contains { $0.name == "expect" } && !head.endsStream)
            let request = HTTP2TestPeer.Request(stream: head.stream, fields: [])
            try peer.sendHead(to: request, status: 100)
            #expect(try peer.next(.data).payload == Array("body".utf8))
            try peer.respond(request, "ok")
            _ = try peer.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n")
        #expect(try client.readMessage().status == 100)
        try client.send("body")
        #expect(try client.readMessage().text == "ok")
    }
}
