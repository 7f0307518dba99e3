import Glibc
import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// Connection-level behaviour of HTTP/2: shutdown, WebSocket tunnels and protection against abusive clients.
@Suite struct HTTP2ConnectionTests {
    private typealias Frame = HTTP2TestPeer.Frame

    private static let webSocket = [
        (":method", "CONNECT"), (":protocol", "websocket"), (":scheme", "https"), (":path", "/chat"),
        (":authority", "test"), ("sec-websocket-version", "13"),
    ]

    /// Computes Sec-WebSocket-Accept for the request's key, which the test cannot know in advance.
    private static func webSocketAccept(_ request: TestSocket.Message) -> String {
        let key = request["sec-websocket-key"] ?? ""
        let command = "printf %s '\(key)258EAFA5-E914-47DA-95CA-C5AB0DC85B11' | openssl sha1 -binary | base64"
        guard let pipe = popen(command, "r") else { return "" }
        defer { pclose(pipe) }
        var line = [CChar](repeating: 0, count: 64)
        fgets(&line, 64, pipe)
        return String(decoding: line.prefix { $0 > 32 }.map(UInt8.init), as: UTF8.self)
    }

    @Test func tunnelsWebSockets() throws {
        let backend = try TestBackend { socket, backend in
            let request = try socket.readMessage(hasBody: false)
            backend.record(request)
            try socket.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                    + "Sec-WebSocket-Accept: \(HTTP2ConnectionTests.webSocketAccept(request))\r\n\r\n")
            while true { try socket.send(try socket.readBytes(count: 4)) }
        }
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, Self.webSocket, ends: false)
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
        let backend = try TestBackend { socket, _ in
            let request = try socket.readMessage(hasBody: false)
            try socket.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                    + "Sec-WebSocket-Accept: \(HTTP2ConnectionTests.webSocketAccept(request))\r\n\r\n")
            socket.shutdownWrite()
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, Self.webSocket, ends: false)
        #expect(try client.readResponse(1).status == 200)
        try client.send(Frame(.reset, stream: 1, Frame.number(8)))
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        // The client's connection must stay open throughout.
        withExtendedLifetime(client) {}
    }

    @Test func backendThatDoesNotSwitchOpensNoTunnel() throws {
        let backend = try TestBackend(named: "one")
        let client = try HTTP2TestPeer(try TestGateway([backend.address], acceptsHTTP2: true))
        try client.sendRequest(1, Self.webSocket, ends: false)
        #expect(try client.readResponse(1).status == 502)
    }

    /// RFC 9113 section 6.8: the first GOAWAY has the highest stream ID, and the final one follows after a round trip.
    @Test func drainLosesNoRequest() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            guard backend.waitForRelease() else { return }
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
        }
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(gateway.wait { backend.requests.count == 1 })
        gateway.pool.removeListener(gateway.listener)
        #expect(try client.next(.goAway).number(at: 0) == 0x7fff_ffff)
        // This request simulates one that was in flight when the GOAWAY was sent.
        try client.sendRequest(3, HTTP2TestPeer.get())
        let ping = try client.next(.ping)
        try client.send(Frame(.ping, flags: 1, ping.payload))
        #expect(try client.next(.goAway).number(at: 0) == 3)
        #expect(gateway.wait { backend.requests.count == 2 })
        backend.release()
        var texts: [UInt32: String] = [:]
        while texts.count < 2 {
            let frame = try client.next(.data)
            texts[frame.stream] = String(decoding: frame.payload, as: UTF8.self)
        }
        #expect(texts == [1: "ok", 3: "ok"])
        #expect(throws: HTTP2TestPeer.PeerError.self) { try client.next(.settings, on: 9) }
    }

    @Test func slowClientReceivesItsLastResponseCompletely() throws {
        let text = String(repeating: "a", count: 30_000)
        let backend = try TestBackend(responding: { _ in "HTTP/1.1 200 OK\r\nContent-Length: 30000\r\n\r\n\(text)" })
        let options = DataPlaneOptions(
            limits: TestGateway.limits, timings: DataPlaneTimings(linger: .milliseconds(100)))
        let gateway = try TestGateway([backend.address], options: options, acceptsHTTP2: true)
        let goAway = Frame(.goAway, Frame.number(0) + Frame.number(0))
        let (slow, idle) = (try HTTP2TestPeer(gateway, receiveBuffer: 4096), try HTTP2TestPeer(gateway))
        for client in [slow, idle] { _ = try client.next(.settings) }
        try slow.send(Frame(.headers, flags: 5, stream: 1, HTTP2TestPeer.headerBlock(HTTP2TestPeer.get())), goAway)
        #expect(gateway.wait { backend.requests.count == 1 && gateway.activeRequests(backend.address) == 0 })
        // The idle connection starts to linger later, so its close shows that the linger time has passed for both.
        try idle.send(goAway)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections < 2 })
        #expect(try slow.readResponse(1).text == text)
        withExtendedLifetime(idle) {}
    }

    @Test(arguments: [true, false])
    func clientConnectingDuringAMoveGetsGoAwayWhenIdleOrAtTheEnd(goesIdle: Bool) throws {
        let backend = try TestBackend(responding: { _ in "HTTP/1.1 204 No Content\r\n\r\n" })
        let options = DataPlaneOptions(
            limits: TestGateway.limits,
            timings: DataPlaneTimings(lateClientIdle: goesIdle ? .milliseconds(1) : .seconds(3600)))
        let gateway = try TestGateway([backend.address], options: options, acceptsHTTP2: true)
        let early = try HTTP2TestPeer(gateway)
        _ = try early.next(.settings)
        let departing = gateway.pool.announceDeparture(from: [gateway.address.ip])
        _ = try early.next(.goAway)
        let late = try HTTP2TestPeer(gateway)
        try late.sendRequest(1, HTTP2TestPeer.get())
        #expect(try late.readResponse(1).status == 204)
        if !goesIdle {
            #expect(!late.pendingFrames.contains { $0.kind == .goAway })
            gateway.pool.depart(departing)
        }
        #expect(try late.next(.goAway).number(at: 0) == 0x7fff_ffff)
    }

    @Test func streamsBeyondTheLimitAreRefused() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = backend.waitForRelease()
        }
        let client = try HTTP2TestPeer(try TestGateway([backend.address], acceptsHTTP2: true))
        for stream in 0...100 { try client.sendRequest(UInt32(1 + 2 * stream), HTTP2TestPeer.get()) }
        let rejection = try client.next { $0.kind == .reset || $0.kind == .goAway }
        // A client that has not yet acknowledged the limit may not know it, so only the stream is refused.
        #expect(
            rejection.kind == .reset
                ? rejection.number(at: 0) == 7 && rejection.stream == 201 : rejection.number(at: 4) == 1)
        backend.release()
    }

    /// On a busy machine, unoptimised code reads frames more slowly than the rates that count as a flood.
    private static let needsFloodRates = ConditionTrait.enabled(if: isOptimizedBuild, "needs an optimised build")

    @Test(needsFloodRates) func controlFrameFloodsCloseTheConnection() throws {
        // The backend never responds, so the stream stays open.
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        for (frame, kind) in [
            (Frame(.settings), HTTP2FloodKind.settings), (Frame(.data, stream: 1), .emptyFrames),
            (Frame(.ping, [UInt8](repeating: 0, count: 8)), .pings),
        ] {
            let client = try HTTP2TestPeer(gateway)
            if kind == .emptyFrames { try client.sendRequest(1, HTTP2TestPeer.post(), ends: false) }
            let flood = (0..<1000).flatMap { _ in frame.bytes }
            // The connection may close before the whole flood is sent.
            for _ in 0..<30 { try? client.socket.send(flood) }
            #expect(gateway.wait { gateway.pool.statistics.floods[kind] == 1 }, "\(kind)")
        }
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get("/" + String(repeating: "a", count: 9000)))
        #expect(try client.readResponse(1).status == 414)
    }

    /// CVE-2023-44487, CVE-2024-27316 and CVE-2019-9511.
    @Test(needsFloodRates, arguments: [HTTP2FloodKind.resets, .continuations, .windows])
    func streamFloodsCloseTheConnection(kind: HTTP2FloodKind) throws {
        let text = String(repeating: "a", count: 60_000)
        let backend = try TestBackend(responding: { _ in "HTTP/1.1 200 OK\r\nContent-Length: 60000\r\n\r\n\(text)" })
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway, settings: [0, 4] + Frame.number(1))
        client.sendsWindowUpdates = false
        let block = HTTP2TestPeer.headerBlock(HTTP2TestPeer.get())
        for stream in stride(from: UInt32(1), to: 100_000, by: 2) {
            guard gateway.pool.statistics.floods[kind] == 0 else { break }
            switch (kind, stream) {
            case (.resets, _):
                try? client.send(
                    Frame(.headers, flags: 5, stream: stream, block), Frame(.reset, stream: stream, Frame.number(8)))
            case (.continuations, 1): try client.send(Frame(.headers, flags: 1, stream: 1, block))
            // With a single stream, the round trips of a busy machine would stay below the permitted rate.
            case (.windows, ..<100): try client.send(Frame(.headers, flags: 5, stream: stream, block))
            case (.windows, _):
                if let data = try? client.next(.data) {
                    try? client.send(Frame(.windowUpdate, stream: data.stream, Frame.number(1)))
                }
            default: try? client.send(Frame(.continuation, stream: 1))
            }
        }
        #expect(gateway.wait { gateway.pool.statistics.floods[kind] == 1 })
    }

    /// A client that credits each DATA frame can end up with its window in fragments of one byte.
    @Test func fragmentsOfAnOrdinaryWindowAreCoalesced() throws {
        let (window, fragments) = (4096, 256)
        let text = String(repeating: "a", count: window + fragments)
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)"
        })
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway, settings: [0, 4] + Frame.number(UInt32(window)))
        client.sendsWindowUpdates = false
        try client.send(Frame(.windowUpdate, Frame.number(1 << 20)))
        let streams = Array(stride(from: UInt32(1), to: 200, by: 2))
        for stream in streams { try client.sendRequest(stream, HTTP2TestPeer.get()) }
        func countFrames(bytesPerStream: Int) throws -> Int {
            var (frames, bytes) = (0, 0)
            while bytes < streams.count * bytesPerStream {
                let frame = try client.next { _ in true }
                if frame.kind == .data { (frames, bytes) = (frames + 1, bytes + frame.payload.count) }
            }
            return frames
        }
        _ = try countFrames(bytesPerStream: window)
        let credits = streams.flatMap { Frame(.windowUpdate, stream: $0, Frame.number(1)).bytes }
        for _ in 0..<fragments {
            try client.socket.send(credits)
            try client.synchronize()
        }
        #expect(try countFrames(bytesPerStream: fragments) < streams.count * fragments / 2)
        #expect(gateway.pool.statistics.floods[.windows] == 0)
    }

    /// CVE-2025-8671: the client provokes resets without sending any RST_STREAM itself.
    @Test func provokedResetsCloseTheConnection() throws {
        let gateway = try TestGateway([], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        let flood = stride(from: UInt32(1), to: 4000, by: 2).flatMap { stream in
            Frame(
                .headers, flags: HTTP2TestPeer.endHeaders, stream: stream,
                HTTP2TestPeer.headerBlock(HTTP2TestPeer.post())
            ).bytes
                + Frame(.windowUpdate, stream: stream, Frame.number(0x7fff_ffff)).bytes
        }
        try? client.socket.send(flood)
        #expect(gateway.wait { gateway.pool.statistics.floods[.malformed] == 1 })
    }

    /// RFC 7541 section 6.2.1: the second request reuses only the name of the entry that the first added to the dynamic
    /// table.
    @Test(arguments: [("x", "\u{1}a", nil), ("X", "a", 1)] as [(String, String, UInt32?)])
    func validatesIndexedNameIndependentlyOfItsStoredValue(name: String, value: String, reset: UInt32?) throws {
        let client = try HTTP2TestPeer(try TestGateway([], acceptsHTTP2: true))
        let (start, flags) = (
            HTTP2TestPeer.headerBlock(HTTP2TestPeer.get()), HTTP2TestPeer.endHeaders | HTTP2TestPeer.endStream
        )
        try client.send(
            Frame(.headers, flags: flags, stream: 1, start + [0x40] + HTTP2TestPeer.headerBlock([(name, value)])[1...]))
        #expect(try client.readResponse(1).reset == 1)
        try client.send(Frame(.headers, flags: flags, stream: 3, start + [0x40 | 62, 1, 0x62]))
        #expect(try client.readResponse(3).reset == reset)
    }

    @Test func listenerWithoutHTTP2RejectsThePreface() throws {
        let gateway = try TestGateway([], pki: nil)
        let socket = try TestSocket(to: gateway.address)
        try socket.send(HTTP2TestPeer.preface)
        #expect(try socket.readMessage().status == 400)
    }

    /// RFC 9110 section 15.5.20: a TLS handshake for the other host would have been refused.
    @Test func hostWithoutACertificateIsMisdirected() throws {
        let pki = try TestPKI()
        let gateway = try TestGateway([], pki: pki)
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(try pki.settings { $0.unknownName = .refuse }, port: 0)
        gateway.pool.setSettings(settingsMap)
        let (_, address) = try gateway.pool.addListener(SocketAddress("127.0.0.2:0")!)
        let client = try HTTP2TestPeer(
            to: address, tls: try TLSTestPeer(try pki.client("test"), offering: .http2))
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(try client.readResponse(1).status == 503)
        try client.sendRequest(3, HTTP2TestPeer.get().map { $0.0 == ":authority" ? ($0.0, "other") : $0 })
        #expect(try client.readResponse(3).status == 421)
    }

    @Test func bothVersionsShareAListener() throws {
        let gateway = try TestGateway([], acceptsHTTP2: true)
        #expect(try gateway.connect().get().status == 503)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(try client.readResponse(1).status == 503)
    }
}

extension TestGateway {
    fileprivate convenience init(_ backends: [SocketAddress], pki: TestPKI?) throws {
        try self.init(TestGateway.configuration(backends), pki: pki)
    }
}
