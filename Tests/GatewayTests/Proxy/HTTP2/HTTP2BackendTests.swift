import Gateway
import Posix
import TLS
import Testing

/// Requests to backends over HTTP/2, tested through a real worker.
@Suite struct HTTP2BackendTests {
    private typealias Frame = HTTP2TestPeer.Frame

    /// RFC 9113 section 7.
    private enum ErrorCode: UInt32 {
        case none = 0
        case internalError = 2
        case refusedStream = 7
    }

    private static func gateway(
        _ backend: TestBackend, _ version: BackendHTTPVersion = .http2, retries: Int = 2,
        securedBy settings: TLSClientSettings? = nil
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address], retries: retries)
        configuration.upstreams[0].version = version
        configuration.upstreams[0].tls = settings
        let securities = try settings.map { BackendSecurityTable([$0: .tls(try TLSClientContext($0))]) } ?? .none
        return try TestGateway(configuration, securities: securities, takesHTTP2: true)
    }

    /// Responds to every request with `text`, or echoes the request body if `text` is nil.
    private static func serve(_ wire: TestSocket, _ text: String? = nil) throws {
        let end = try HTTP2TestPeer(serving: wire)
        while true {
            let request = try end.takeRequest()
            if let text {
                try end.answer(request, text)
            } else {
                try end.sendHead(to: request)
                try end.sendBody(to: request, request.body)
            }
        }
    }

    @Test func manyRequestsShareAConnection() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            while true {
                let request = try end.takeRequest()
                let names = request.fields.map(\.name)
                #expect(Array(names.prefix(4)) == [":method", ":scheme", ":path", ":authority"])
                #expect(!names.contains("host") && !names.contains("connection"))
                #expect(request[":authority"] == "test" && request["x-forwarded-for"] == "127.0.0.1")
                try end.answer(request, "\(request[":method"]!) \(request[":path"]!)")
            }
        }
        let gateway = try Self.gateway(backend)
        for index in 0..<5 {
            let client = try gateway.connect()
            for _ in 0..<3 { #expect(try client.get("/a?\(index)").text == "GET /a?\(index)") }
        }
        #expect(backend.connectionCount == 1)
        #expect(gateway.pool.statistics.upstreamConnects == 1)
        #expect(gateway.wait { gateway.pool.statistics.upstreamStreams == 0 })
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test(arguments: [0, 1, 70_000, 1_000_000])
    func bodiesPassBothWays(count: Int) throws {
        let backend = try TestBackend { wire, _ in try Self.serve(wire) }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        let body = [UInt8].counting(by: 31, count: count)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: \(count)\r\n\r\n")
        try client.send(body)
        #expect(try client.message().body.isSame(as: body))
        let chunk = count == 0 ? [] : Array("\(String(count, radix: 16))\r\n".utf8) + body + Array("\r\n".utf8)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n")
        try client.send(chunk + Array("0\r\n\r\n".utf8))
        #expect(try client.message().body.isSame(as: body))
    }

    /// The backend allows three concurrent streams per connection.
    @Test func aFullConnectionGetsCompany() throws {
        let backend = try TestBackend { wire, backend in
            let number = backend.connectionCount
            let end = try HTTP2TestPeer(serving: wire, settings: [0, 3, 0, 0, 0, 3])
            let requests = try (0..<(number == 3 ? 1 : 3)).map { _ in try end.takeRequest() }
            for _ in requests {
                backend.record(TestSocket.Message(startLine: "\(number)", fields: [], body: [], rawBody: []))
            }
            guard backend.waitForGo() else { return }
            for request in requests { try end.answer(request, "\(number)") }
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let clients = try (0..<7).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { backend.requests.count == 7 })
        #expect(gateway.pool.statistics.upstreamStreams == 7)
        backend.go()
        #expect(try clients.map { try $0.message().text }.sorted() == ["1", "1", "1", "2", "2", "2", "3"])
        #expect(backend.connectionCount == 3)
    }

    @Test func trailersPassBothWays() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            let request = try end.takeRequest()
            #expect(request.trailers.map(\.name) == ["x-sum"] && request["te"] == "trailers")
            try end.sendHead(to: request, [("content-type", "application/grpc"), ("content-length", "2")])
            try end.sendBody(to: request, Array("ok".utf8), ends: false)
            try end.send(HTTP2TestPeer.sendTrailers([("grpc-status", "0")], on: request.stream))
            let last = try end.takeRequest()
            try end.sendHead(to: last, [("grpc-status", "5")], ends: true)
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try client.send(
            "POST / HTTP/1.1\r\nHost: test\r\nTE: trailers\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX-Sum: 1\r\n\r\n")
        let answer = String(decoding: try client.bytes(through: "grpc-status: 0\r\n\r\n"), as: UTF8.self)
        #expect(answer.contains("2\r\nok\r\n0\r\n") && !answer.lowercased().contains("content-length"))
        let alone = try client.get()
        #expect(alone["grpc-status"] == "5" && alone.body.isEmpty && alone["content-length"] == "0")
    }

    /// A truncated trailer section must not be forwarded as if it were complete.
    @Test func aTrailerThatIsTooLongEndsNoAnswer() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            let request = try end.takeRequest()
            try end.sendHead(to: request)
            try end.send(HTTP2TestPeer.sendTrailers([("x", String(repeating: "a", count: 16_000))], on: request.stream))
            _ = try end.next(.goAway)
        }
        let client = try HTTP2TestPeer(try Self.gateway(backend, retries: 0))
        try client.request(1, HTTP2TestPeer.post())
        let answer = try client.response(1)
        #expect(answer.trailers.isEmpty && (answer.status == 502 || answer.reset != nil))
    }

    /// Both sides use HTTP/2 and take turns sending messages.
    @Test func callsPassFromEndToEnd() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            let head = try end.next(.headers)
            let request = HTTP2TestPeer.Request(stream: head.stream, fields: try end.inflate(head))
            #expect(request["te"] == "trailers" && request["grpc-timeout"] == "20S")
            try end.sendHead(to: request, [("content-type", "application/grpc")])
            while true {
                let frame = try end.next(.data, on: head.stream)
                if !frame.payload.isEmpty { try end.send(Frame(.data, stream: head.stream, frame.payload)) }
                if frame.endsStream { break }
            }
            try end.send(HTTP2TestPeer.sendTrailers([("grpc-status", "0")], on: head.stream))
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try HTTP2TestPeer(gateway)
        let fields = [("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", "20S")]
        try client.request(1, HTTP2TestPeer.post("/a.B/C", fields), ends: false)
        for text in ["one", "two", "three"] {
            try client.send(Frame(.data, stream: 1, Array(text.utf8)))
            #expect(try client.next(.data, on: 1).payload == Array(text.utf8))
        }
        try client.send(Frame(.data, flags: HTTP2TestPeer.endStream, stream: 1))
        let answer = try client.response(1)
        #expect(answer.status == 200 && answer.trailers.map(\.value) == ["0"])
    }

    @Test(arguments: [("no user: ", "no user:"), (" ", ""), (" a\r\nb: c", nil)] as [(String, String?)])
    func spacesAroundAValueAreLeftOut(sent: String, passed: String?) throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            try end.sendHead(to: try end.takeRequest(), [("grpc-status", "5"), ("grpc-message", sent)], ends: true)
            _ = try end.next(.goAway)
        }
        let client = try HTTP2TestPeer(try Self.gateway(backend, retries: 0))
        try client.request(1, HTTP2TestPeer.post())
        let answer = try client.response(1)
        #expect(answer.status == (passed == nil ? 502 : 200) && answer["grpc-message"] == passed)
    }

    @Test func ownErrorsOfCallsAreAHeadAlone() throws {
        let backend = try TestBackend { _, _ in }
        let gateway = try Self.gateway(backend, retries: 0)
        let client = try HTTP2TestPeer(gateway)
        let fields = [("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", "100m")]
        try client.request(1, HTTP2TestPeer.post("/a.B/C", fields))
        let head = try client.next(.headers, on: 1)
        let answer = Dictionary(uniqueKeysWithValues: try client.inflate(head).map { ($0.name, $0.value) })
        #expect(head.endsStream && answer[":status"] == "200" && answer["content-type"] == "application/grpc")
        // The gateway may wait for an unreachable backend until the call's deadline.
        #expect(["4", "14"].contains(answer["grpc-status"]))
    }

    /// The backend has not processed the request, so even a POST is retried on another connection.
    @Test(arguments: [false, true])
    func whatWasRefusedIsRepeated(byFarewell: Bool) throws {
        let backend = try TestBackend { wire, backend in
            if backend.connectionCount > 1 { return try Self.serve(wire, "second") }
            let end = try HTTP2TestPeer(serving: wire)
            try end.answer(try end.takeRequest(), "first")
            let request = try end.takeRequest()
            let code = Frame.number(ErrorCode.refusedStream.rawValue)
            try end.send(
                byFarewell
                    ? Frame(.goAway, Frame.number(request.stream - 2) + Frame.number(ErrorCode.none.rawValue))
                    : Frame(.reset, stream: request.stream, code))
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        for text in ["first", "second", "second"] {
            try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\n1")
            #expect(try client.message().text == text)
        }
        #expect(gateway.failures(backend.address) == 0 && backend.connectionCount == 2)
    }

    @Test func whatMayHaveBeenDoneIsRepeatedOnlyWhereThatDoesNoHarm() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            while true {
                let request = try end.takeRequest()
                let isFirst = request[":path"] == "/" && request.stream == 1
                if isFirst || request[":method"] == "POST" {
                    try end.send(Frame(.reset, stream: request.stream, Frame.number(ErrorCode.internalError.rawValue)))
                } else {
                    try end.answer(request, "again")
                }
            }
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get().text == "again")
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\n1")
        #expect(try client.message().status == 502)
    }

    @Test func aLostConnectionIsReplaced() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            try end.answer(try end.takeRequest(), "once")
        }
        let gateway = try Self.gateway(backend)
        for count in 1...3 {
            #expect(try gateway.connect().get().text == "once")
            #expect(gateway.wait { gateway.pool.statistics.upstreamConnections == 0 })
            #expect(backend.connectionCount == count)
        }
        #expect(gateway.failures(backend.address) == 0)
    }

    @Test func aBackendWithoutHTTP2CanNotBeReached() throws {
        let backend = try TestBackend { wire, _ in
            _ = try wire.bytes(through: "\r\n\r\n")
            try wire.send("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            _ = try wire.rest()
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
    func theBackendChoosesInTheHandshake(hasHTTP2: Bool) throws {
        let secrets = try TestPKI(["api.test"])
        let server = try secrets.server { $0.speaksHTTP2 = hasHTTP2 }
        let backend = try TestBackend(secured: server) { wire, _ in
            if hasHTTP2 { return try Self.serve(wire, "2") }
            while true {
                _ = try wire.message()
                try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n1")
            }
        }
        let settings = TLSClientSettings(authority: secrets.authorityFile, serverName: "api.test")
        let gateway = try Self.gateway(backend, .auto, securedBy: settings)
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == (hasHTTP2 ? "2" : "1")) }
        // With HTTP/1.1, the first connection only served to discover the backend's protocol.
        #expect(backend.connectionCount == (hasHTTP2 ? 1 : 2))
    }

    /// Both requests share one backend connection.
    @Test func aSlowClientHoldsUpNobodyElse() throws {
        let count = 3_000_000
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            let slow = try end.takeRequest()
            try end.sendHead(to: slow, [("content-length", "\(count)")])
            try end.sendBody(to: slow, [UInt8](repeating: 1, count: HTTP2TestPeer.streamWindow), ends: false)
            try end.answer(try end.takeRequest(), "fast")
            let rest = [UInt8](repeating: 2, count: count - HTTP2TestPeer.streamWindow)
            try end.sendBody(to: slow, rest, behind: HTTP2TestPeer.streamWindow)
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let slow = try gateway.connect(receiveBuffer: 4096)
        try slow.send(TestSocket.get)
        _ = try slow.bytes(through: "\r\n\r\n")
        #expect(try gateway.connect().get().text == "fast")
        let body = try slow.bytes(count: count)
        #expect(body.first == 1 && body.last == 2 && backend.connectionCount == 1)
    }

    @Test func interimHeadsDoNotPileUpForAClientThatDoesNotRead() throws {
        let backend = try TestBackend { wire, backend in
            let end = try HTTP2TestPeer(serving: wire)
            let request = try end.takeRequest()
            let ping = Frame(.ping, [UInt8](repeating: 0, count: 8))
            for _ in 0..<200 {
                try end.sendHead(to: request, status: 103, [("link", String(repeating: "a", count: 8000))])
                try end.send(ping)
                _ = try end.next(.ping)
            }
            let block = HTTP2TestPeer.block([(":status", "103")])
            let head = Frame(.headers, flags: HTTP2TestPeer.endHeaders, stream: request.stream, block).bytes
            let heads = (0..<1000).flatMap { _ in head }
            for _ in 0..<300 { try wire.send(heads) }
            _ = try end.next(.reset, on: request.stream)
            backend.record(TestSocket.Message(startLine: "reset", fields: [], body: [], rawBody: []))
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect(receiveBuffer: 4096)
        try client.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        withExtendedLifetime(client) {}
    }

    @Test func answersWithoutABodyEnd() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            while true {
                let request = try end.takeRequest()
                let status = request[":path"] == "/204" ? 204 : 200
                let length = request[":method"] == "HEAD" ? [("content-length", "7")] : []
                try end.sendHead(to: request, status: status, length)
                // Some servers end a stream with a separate, empty DATA frame.
                try end.send(Frame(.data, flags: HTTP2TestPeer.endStream, stream: request.stream))
            }
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        for _ in 0..<3 {
            #expect(try client.get("/204").status == 204)
            try client.send("HEAD / HTTP/1.1\r\nHost: test\r\n\r\n")
            #expect(try client.message(hasBody: false)["content-length"] == "7")
            #expect(try client.get().body.isEmpty)
        }
        #expect(gateway.wait { gateway.pool.statistics.upstreamStreams == 0 } && backend.connectionCount == 1)
    }

    @Test func bodiesWaitUntilTheyAreAskedFor() throws {
        let backend = try TestBackend { wire, _ in
            let end = try HTTP2TestPeer(serving: wire)
            let head = try end.next(.headers)
            #expect(try end.inflate(head).contains { $0.name == "expect" } && !head.endsStream)
            let request = HTTP2TestPeer.Request(stream: head.stream, fields: [])
            try end.sendHead(to: request, status: 100)
            #expect(try end.next(.data).payload == Array("body".utf8))
            try end.answer(request, "ok")
            _ = try end.next(.goAway)
        }
        let gateway = try Self.gateway(backend)
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n")
        #expect(try client.message().status == 100)
        try client.send("body")
        #expect(try client.message().text == "ok")
    }
}
