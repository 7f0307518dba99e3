import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct BufferedResponseTests {
    private typealias Harness = BufferingHarness

    enum Framing: CaseIterable {
        case length, chunked, untilClose
    }

    /// This is more than the sockets between the backend and a client hold.
    private static let body = Harness.body(12_000_000)

    private static func backend(_ framing: Framing = .length) throws -> TestBackend {
        try TestBackend { socket, _ in
            repeat {
                _ = try socket.readMessage()
                switch framing {
                case .length: try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(body.count)\r\n\r\n")
                case .chunked: try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                case .untilClose: try socket.send("HTTP/1.1 200 OK\r\n\r\n")
                }
                try socket.send(framing == .chunked ? Harness.chunked(body, trailer: "X-Sum: 1\r\n") : body)
            } while framing != .untilClose
        }
    }

    private func startDownload(_ harness: Harness, fields: String = "") throws -> TestSocket {
        let client = try harness.gateway.connect(receiveBuffer: 64 << 10)
        try client.send("GET / HTTP/1.1\r\nHost: test\r\n\(fields)\r\n")
        return client
    }

    private func waitUntilReleased(_ backend: TestBackend, _ harness: Harness) -> Bool {
        harness.gateway.wait { harness.usage.diskBytes > 0 && harness.gateway.activeRequests(backend.address) == 0 }
    }

    @Test(arguments: [IOEngineKind.epoll, .ioUring], Framing.allCases)
    func backendIsReleasedBeforeTheClientReads(engine: IOEngineKind, framing: Framing) throws {
        let backend = try Self.backend(framing)
        let harness = try Harness([backend], engine: engine)
        let client = try startDownload(harness)
        #expect(waitUntilReleased(backend, harness))
        #expect(harness.usage.memoryBytes < 1_000_000)
        let response = try client.readMessage()
        #expect(response.body.isSame(as: Self.body))
        if framing == .chunked { #expect(response.rawBody.suffix(15) == Array("0\r\nX-Sum: 1\r\n\r\n".utf8)[...]) }
        #expect(try client.get().body.isSame(as: Self.body))
        #expect(backend.connectionCount == (framing == .untilClose ? 2 : 1))
        #expect(harness.waitUntilAllIsReleased())
        #expect(harness.gateway.pool.statistics.responseBuffersFilled == 0)
    }

    @Test(arguments: Framing.allCases)
    func http2ClientGetsTheWholeResponse(framing: Framing) throws {
        let backend = try Self.backend(framing)
        let harness = try Harness([backend])
        let client = try HTTP2TestPeer(harness.gateway)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(waitUntilReleased(backend, harness))
        let response = try client.readResponse(1)
        #expect(response.reset == nil && response.body.isSame(as: Self.body))
        #expect(response.trailers.map(\.name) == (framing == .chunked ? ["x-sum"] : []))
    }

    @Test(arguments: [0, 1_000_003], [true, false])
    func limitFallsBackToBackpressure(limit: Int, isPerResponse: Bool) throws {
        let backend = try Self.backend()
        let settings =
            isPerResponse ? NodeBufferingSettings(responseBytes: limit) : NodeBufferingSettings(diskBytes: 2 * limit)
        let harness = try Harness([backend], settings: settings)
        let client = try startDownload(harness)
        #expect(harness.gateway.wait { harness.gateway.pool.statistics.responseBuffersFilled == 1 })
        #expect(harness.gateway.activeRequests(backend.address) == 1)
        #expect(harness.usage.diskBytes <= limit)
        #expect(try client.readMessage().body.isSame(as: Self.body))
        #expect(harness.problem == nil)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func diskFailureFallsBackToBackpressure() throws {
        let harness = try Harness([try Self.backend(.chunked)])
        rmdir(harness.directory)
        let client = try startDownload(harness)
        #expect(harness.gateway.wait { harness.problem != nil })
        #expect(try client.readMessage().body.isSame(as: Self.body))
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func compressedResponseIsBuffered() throws {
        var random = RandomSource(seed: 1)
        // The period is longer than the window of gzip, so the body stays large.
        let body = [UInt8].cycling((0..<40_001).map { _ in UInt8(random.below(256)) }, count: 3_000_000)
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\r\n")
            try socket.send(body)
        }
        let harness = try Harness(
            [backend], RouteBehavior(compression: CompressionPolicy(), buffering: BufferingPolicy()))
        let client = try startDownload(harness, fields: "Accept-Encoding: gzip\r\n")
        #expect(waitUntilReleased(backend, harness))
        #expect(DecodedBody.decode(try client.readMessage().body, "gzip")?.isSame(as: body) == true)
    }

    @Test func streamIsForwardedAsItArrives() throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(Self.body.count + 2)\r\n\r\n")
            try socket.send(Self.body + [1])
            if backend.waitForRelease() { try socket.send([2]) }
        }
        let harness = try Harness([backend])
        let client = try startDownload(harness)
        #expect(harness.gateway.wait { harness.usage.diskBytes > 0 })
        _ = try client.readMessage(hasBody: false)
        #expect(try client.readBytes(count: Self.body.count + 1).isSame(as: Self.body + [1]))
        #expect(harness.waitUntilAllIsReleased())
        backend.release()
        #expect(try client.readBytes(count: 1) == [2])
    }

    @Test func truncatedResponseIsDeliveredAsFarAsItArrived() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(Self.body.count + 1)\r\n\r\n")
            try socket.send(Self.body)
        }
        let log = try TestLog(.json)
        let harness = try Harness([backend], log: log)
        let client = try startDownload(harness)
        #expect(waitUntilReleased(backend, harness))
        _ = try client.readMessage(hasBody: false)
        #expect(try client.readToEnd().isSame(as: Self.body))
        #expect(try log.lines(1, harness.gateway)[0].contains("response-cut-short"))
    }

    @Test func lostClientIsLoggedWithWhatItWasSent() throws {
        let (backend, log) = (try Self.backend(), try TestLog(.json))
        let harness = try Harness([backend], log: log)
        do {
            let client = try startDownload(harness)
            #expect(waitUntilReleased(backend, harness))
            client.resetOnClose()
        }
        let line = try log.lines(1, harness.gateway)[0]
        #expect(line.contains("client-gone") && !line.contains(":\(Self.body.count)"))
        #expect(harness.gateway.pool.statistics.truncatedResponses == 1)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func clientThatNeverReadsIsDropped() throws {
        let log = try TestLog(.json)
        let harness = try Harness([try Self.backend()], log: log) { $0.clients.timeouts.write = .milliseconds(300) }
        let client = try startDownload(harness)
        #expect(try log.lines(1, harness.gateway)[0].contains("client-too-slow"))
        #expect(harness.waitUntilAllIsReleased())
        withExtendedLifetime(client) {}
    }

    @Test func tunnelIsNotBuffered() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            try socket.send(try socket.readBytes(count: 2))
        }
        let harness = try Harness([backend])
        let client = try startDownload(harness, fields: "Connection: upgrade\r\nUpgrade: websocket\r\n")
        #expect(try client.readMessage().status == 101)
        try client.send([1, 2])
        #expect(try client.readBytes(count: 2) == [1, 2])
    }
}
