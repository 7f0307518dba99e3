import Gateway
import Glibc
import Posix
import TLS
import Testing

/// Connection-level behaviour of HTTP/2: shutdown, WebSocket tunnels and protection against abusive clients.
@Suite struct CarrierTests {
    private typealias Frame = FrameWire.Frame

    private static let webSocket = [
        (":method", "CONNECT"), (":protocol", "websocket"), (":scheme", "https"), (":path", "/chat"),
        (":authority", "test"), ("sec-websocket-version", "13"),
    ]

    /// Computes Sec-WebSocket-Accept for the request's key, which the test cannot know in advance.
    private static func accept(_ request: Wire.Message) -> String {
        let key = request["sec-websocket-key"] ?? ""
        let command = "printf %s '\(key)258EAFA5-E914-47DA-95CA-C5AB0DC85B11' | openssl sha1 -binary | base64"
        guard let pipe = popen(command, "r") else { return "" }
        defer { pclose(pipe) }
        var line = [CChar](repeating: 0, count: 64)
        fgets(&line, 64, pipe)
        return String(decoding: line.prefix { $0 > 32 }.map(UInt8.init), as: UTF8.self)
    }

    @Test func webSocketsPass() throws {
        let backend = try TestBackend { wire, backend in
            let request = try wire.message(hasBody: false)
            backend.record(request)
            try wire.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                    + "Sec-WebSocket-Accept: \(CarrierTests.accept(request))\r\n\r\n")
            while true { try wire.send(try wire.bytes(count: 4)) }
        }
        let gateway = try TestGateway([backend.address], takesHTTP2: true)
        let client = try FrameWire(gateway)
        try client.request(1, Self.webSocket, ends: false)
        let head = try client.next(.headers, on: 1)
        #expect(!head.endsStream)
        for text in ["ping", "pong"] {
            try client.send(Frame(.data, stream: 1, Array(text.utf8)))
            #expect(try client.next(.data, on: 1).payload == Array(text.utf8))
        }
        let request = try #require(backend.requests.first)
        #expect(request.startLine == "GET /chat HTTP/1.1")
        #expect(request["upgrade"] == "websocket")
        #expect(request["connection"]?.lowercased() == "upgrade")
        try client.send(Frame(.data, flags: 1, stream: 1))
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func resetEndsATunnelThatItsBackendHasClosed() throws {
        let backend = try TestBackend { wire, _ in
            let request = try wire.message(hasBody: false)
            try wire.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                    + "Sec-WebSocket-Accept: \(CarrierTests.accept(request))\r\n\r\n")
            wire.finish()
            _ = try wire.rest()
        }
        let gateway = try TestGateway([backend.address], takesHTTP2: true)
        let client = try FrameWire(gateway)
        try client.request(1, Self.webSocket, ends: false)
        #expect(try client.response(1).status == 200)
        try client.send(Frame(.reset, stream: 1, Frame.number(8)))
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        // The client's connection must stay open throughout.
        withExtendedLifetime(client) {}
    }

    @Test func backendThatDoesNotSwitchOpensNoTunnel() throws {
        let backend = try TestBackend(named: "one")
        let client = try FrameWire(try TestGateway([backend.address], takesHTTP2: true))
        try client.request(1, Self.webSocket, ends: false)
        #expect(try client.response(1).status == 502)
    }

    /// RFC 9113 section 6.8: the first GOAWAY has the highest stream ID, and the final one follows after a round trip.
    @Test func drainLosesNoRequest() throws {
        let backend = try TestBackend { wire, backend in
            backend.record(try wire.message())
            guard backend.waitForGo() else { return }
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
        }
        let gateway = try TestGateway([backend.address], takesHTTP2: true)
        let client = try FrameWire(gateway)
        try client.request(1, FrameWire.get())
        #expect(gateway.wait { backend.requests.count == 1 })
        gateway.pool.removeListener(gateway.listener)
        #expect(try client.next(.goAway).number(at: 0) == 0x7fff_ffff)
        // This request simulates one that was in flight when the GOAWAY was sent.
        try client.request(3, FrameWire.get())
        let ping = try client.next(.ping)
        try client.send(Frame(.ping, flags: 1, ping.payload))
        #expect(try client.next(.goAway).number(at: 0) == 3)
        #expect(gateway.wait { backend.requests.count == 2 })
        backend.go()
        var texts: [UInt32: String] = [:]
        while texts.count < 2 {
            let frame = try client.next(.data)
            texts[frame.stream] = String(decoding: frame.payload, as: UTF8.self)
        }
        #expect(texts == [1: "ok", 3: "ok"])
        #expect(throws: FrameWire.Failure.self) { try client.next(.settings, on: 9) }
    }

    @Test func aSlowClientGetsTheEndOfItsLastAnswer() throws {
        let text = String(repeating: "a", count: 30_000)
        let backend = try TestBackend(answering: { _ in "HTTP/1.1 200 OK\r\nContent-Length: 30000\r\n\r\n\(text)" })
        let options = ProxyOptions(limits: TestGateway.limits, pauses: ProxyPauses(linger: .milliseconds(100)))
        let gateway = try TestGateway([backend.address], options: options, takesHTTP2: true)
        let farewell = Frame(.goAway, Frame.number(0) + Frame.number(0))
        let (slow, idle) = (try FrameWire(gateway, receiveBuffer: 4096), try FrameWire(gateway))
        for client in [slow, idle] { _ = try client.next(.settings) }
        try slow.send(Frame(.headers, flags: 5, stream: 1, FrameWire.block(FrameWire.get())), farewell)
        #expect(gateway.wait { backend.requests.count == 1 && gateway.activeRequests(backend.address) == 0 })
        // The idle connection starts to linger later, so its close shows that the linger time has passed for both.
        try idle.send(farewell)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections < 2 })
        #expect(try slow.response(1).text == text)
        withExtendedLifetime(idle) {}
    }

    @Test(arguments: [true, false])
    func aClientThatComesDuringAMoveLeavesInALullOrWithTheAddress(hasLull: Bool) throws {
        let backend = try TestBackend(answering: { _ in "HTTP/1.1 204 No Content\r\n\r\n" })
        let options = ProxyOptions(
            limits: TestGateway.limits, pauses: ProxyPauses(lull: hasLull ? .milliseconds(1) : .seconds(3600)))
        let gateway = try TestGateway([backend.address], options: options, takesHTTP2: true)
        let early = try FrameWire(gateway)
        _ = try early.next(.settings)
        gateway.pool.retire([gateway.address.ip], endsIdle: false)
        _ = try early.next(.goAway)
        let late = try FrameWire(gateway)
        try late.request(1, FrameWire.get())
        #expect(try late.response(1).status == 204)
        if !hasLull {
            #expect(!late.waiting.contains { $0.kind == .goAway })
            gateway.pool.retire([gateway.address.ip], endsIdle: true)
        }
        #expect(try late.next(.goAway).number(at: 0) == 0x7fff_ffff)
    }

    @Test func streamsBeyondTheLimitAreRefused() throws {
        let backend = try TestBackend { wire, backend in
            backend.record(try wire.message())
            _ = backend.waitForGo()
        }
        let client = try FrameWire(try TestGateway([backend.address], takesHTTP2: true))
        for stream in 0...100 { try client.request(UInt32(1 + 2 * stream), FrameWire.get()) }
        let end = try client.next { $0.kind == .reset || $0.kind == .goAway }
        // A client that has not yet acknowledged the limit may not know it, so only the stream is refused.
        #expect(end.kind == .reset ? end.number(at: 0) == 7 && end.stream == 201 : end.number(at: 4) == 1)
        backend.go()
    }

    @Test func floodsEndTheConnection() throws {
        // The backend never responds, so the stream stays open.
        let backend = try TestBackend { wire, _ in _ = try wire.rest() }
        let gateway = try TestGateway([backend.address], takesHTTP2: true)
        for (frame, kind) in [
            (Frame(.settings), FloodKind.settings), (Frame(.data, stream: 1), .emptyFrames),
            (Frame(.ping, [UInt8](repeating: 0, count: 8)), .pings),
        ] {
            let client = try FrameWire(gateway)
            if kind == .emptyFrames { try client.request(1, FrameWire.post(), ends: false) }
            let flood = (0..<1000).flatMap { _ in frame.bytes }
            // The connection may close before the whole flood is sent.
            for _ in 0..<30 { try? client.wire.send(flood) }
            #expect(gateway.wait { gateway.pool.statistics.floods[kind] == 1 }, "\(kind)")
        }
        let client = try FrameWire(gateway)
        try client.request(1, FrameWire.get("/" + String(repeating: "a", count: 9000)))
        #expect(try client.response(1).status == 414)
    }

    /// CVE-2023-44487, CVE-2024-27316 and CVE-2019-9511.
    @Test(arguments: [FloodKind.resets, .continuations, .windows])
    func floodsOfStreamsEndTheConnection(kind: FloodKind) throws {
        let text = String(repeating: "a", count: 60_000)
        let backend = try TestBackend(answering: { _ in "HTTP/1.1 200 OK\r\nContent-Length: 60000\r\n\r\n\(text)" })
        let gateway = try TestGateway([backend.address], takesHTTP2: true)
        let client = try FrameWire(gateway, settings: [0, 4] + Frame.number(1))
        client.opensWindows = false
        let block = FrameWire.block(FrameWire.get())
        for stream in stride(from: UInt32(1), to: 100_000, by: 2) {
            guard gateway.pool.statistics.floods[kind] == 0 else { break }
            switch (kind, stream) {
            case (.resets, _):
                try? client.send(
                    Frame(.headers, flags: 5, stream: stream, block), Frame(.reset, stream: stream, Frame.number(8)))
            case (_, 1): try client.send(Frame(.headers, flags: kind == .windows ? 5 : 1, stream: 1, block))
            case (.windows, _):
                _ = try? client.next(.data)
                try? client.send(Frame(.windowUpdate, stream: 1, Frame.number(1)))
            default: try? client.send(Frame(.continuation, stream: 1))
            }
        }
        #expect(gateway.wait { gateway.pool.statistics.floods[kind] == 1 })
    }

    /// CVE-2025-8671: the client provokes resets without sending any RST_STREAM itself.
    @Test func provokedResetsEndTheConnection() throws {
        let gateway = try TestGateway([], takesHTTP2: true)
        let client = try FrameWire(gateway)
        let flood = stride(from: UInt32(1), to: 4000, by: 2).flatMap { stream in
            Frame(.headers, flags: FrameWire.endHeaders, stream: stream, FrameWire.block(FrameWire.post())).bytes
                + Frame(.windowUpdate, stream: stream, Frame.number(0x7fff_ffff)).bytes
        }
        try? client.wire.send(flood)
        #expect(gateway.wait { gateway.pool.statistics.floods[.malformed] == 1 })
    }

    /// RFC 7541 section 6.2.1: the second request reuses only the name of the entry that the first added to the dynamic
    /// table.
    @Test(arguments: [("x", " a", nil), ("X", "a", 1)] as [(String, String, UInt32?)])
    func rememberedNameIsJudgedWithoutItsValue(name: String, value: String, reset: UInt32?) throws {
        let client = try FrameWire(try TestGateway([], takesHTTP2: true))
        let (start, flags) = (FrameWire.block(FrameWire.get()), FrameWire.endHeaders | FrameWire.endStream)
        try client.send(
            Frame(.headers, flags: flags, stream: 1, start + [0x40] + FrameWire.block([(name, value)])[1...]))
        #expect(try client.response(1).reset == 1)
        try client.send(Frame(.headers, flags: flags, stream: 3, start + [0x40 | 62, 1, 0x62]))
        #expect(try client.response(3).reset == reset)
    }

    @Test func listenerWithoutItSpeaksHTTP1() throws {
        let gateway = try TestGateway([], secrets: nil)
        let wire = try Wire(to: gateway.address)
        try wire.send(FrameWire.preface)
        #expect(try wire.message().status == 400)
    }

    /// RFC 9110 section 15.5.20: a TLS handshake for the other host would have been refused.
    @Test func hostWithoutACertificateIsMisdirected() throws {
        let secrets = try TestSecrets()
        let gateway = try TestGateway([], secrets: secrets)
        var plan = ListenerSettingsPlan()
        plan.set(try secrets.settings { $0.unknownName = .refuse }, port: 0)
        gateway.pool.setSettings(plan)
        let (_, address) = try gateway.pool.addListener(SocketAddress("127.0.0.2:0")!)
        let client = try FrameWire(
            to: address, secured: try SecureEnd(try secrets.client("test"), offering: .http2))
        try client.request(1, FrameWire.get())
        #expect(try client.response(1).status == 503)
        try client.request(3, FrameWire.get().map { $0.0 == ":authority" ? ($0.0, "other") : $0 })
        #expect(try client.response(3).status == 421)
    }

    @Test func bothVersionsShareAListener() throws {
        let gateway = try TestGateway([], takesHTTP2: true)
        #expect(try gateway.connect().get().status == 503)
        let client = try FrameWire(gateway)
        try client.request(1, FrameWire.get())
        #expect(try client.response(1).status == 503)
    }
}

extension TestGateway {
    fileprivate convenience init(_ backends: [SocketAddress], secrets: TestSecrets?) throws {
        try self.init(TestGateway.configuration(backends), secrets: secrets)
    }
}
