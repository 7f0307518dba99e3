import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// What a route without the key `buffering` does.
@Suite struct AutomaticBufferingTests {
    private typealias Harness = BufferingHarness

    /// This is more than the sockets between the backend and a client hold.
    private static let body = Harness.body(12_000_000)

    private func backend(isChunked: Bool = false, fields: String = "") throws -> TestBackend {
        try TestBackend { socket, _ in
            while true {
                let extra = try socket.readMessage().startLine.contains("/marked") ? fields : ""
                let framing = isChunked ? "Transfer-Encoding: chunked" : "Content-Length: \(Self.body.count)"
                try socket.send("HTTP/1.1 200 OK\r\n\(extra)\(framing)\r\n\r\n")
                try socket.send(isChunked ? Harness.chunked(Self.body) : Self.body)
            }
        }
    }

    private func startDownload(_ harness: Harness, path: String = "/") throws -> TestSocket {
        let client = try harness.gateway.connect(receiveBuffer: 64 << 10)
        try client.send("GET \(path) HTTP/1.1\r\nHost: test\r\n\r\n")
        return client
    }

    @Test(arguments: [IOEngineKind.epoll, .ioUring], [false, true])
    func slowClientFreesItsBackend(engine: IOEngineKind, isChunked: Bool) throws {
        let backend = try backend(isChunked: isChunked)
        let harness = try Harness([backend], .none, engine: engine)
        let client = try startDownload(harness)
        #expect(
            harness.gateway.wait { harness.usage.files == 1 && harness.gateway.activeRequests(backend.address) == 0 })
        #expect(try client.readMessage().body.isSame(as: Self.body))
        #expect(try client.get().body.isSame(as: Self.body))
        #expect(harness.waitUntilAllIsReleased())
    }

    /// A later download that has been buffered shows that the first has had its turn.
    @Test(arguments: ["", "X-Accel-Buffering: no\r\n", "Content-Type: text/event-stream\r\n"])
    func routeOrBackendKeepsAResponseStreaming(fields: String) throws {
        let backend = try backend(fields: fields)
        let harness = try Harness([backend], .none) { configuration in
            let behavior = RouteBehavior(buffering: fields.isEmpty ? .none : .automatic)
            configuration.routes += [
                Route(hosts: [.any], paths: ["/marked"], action: .upstream("main"), behavior: behavior)
            ]
        }
        let streamed = try startDownload(harness, path: "/marked")
        _ = try streamed.readMessage(hasBody: false)
        let buffered = try startDownload(harness)
        #expect(
            harness.gateway.wait { harness.usage.files > 0 && harness.gateway.activeRequests(backend.address) <= 1 })
        #expect(harness.usage.files == 1)
        withExtendedLifetime((streamed, buffered)) {}
    }

    @Test func missingDirectoryLosesNothing() throws {
        let harness = try Harness([try backend()], .none)
        rmdir(harness.directory)
        let client = try startDownload(harness)
        #expect(harness.gateway.wait { harness.problem != nil })
        #expect(try client.readMessage().body.isSame(as: Self.body))
    }

    @Test(arguments: [true, false]) func hungDiskLosesNothing(recoversFirst: Bool) throws {
        let backend = try backend()
        let harness = try Harness([backend], .none)
        let storage = harness.gateway.pool.bufferStorage
        var ends: [Int32] = [-1, -1]
        try #require(pipe(&ends) == 0)
        defer { for end in ends { close(end) } }
        let (readEnd, threads) = (ends[0], BufferStorage.threadCount)
        for _ in 0..<threads {
            _ = storage.threads.submit {
                var byte: UInt8 = 0
                _ = retryingOnInterrupt { read(readEnd, &byte, 1) }
            }
        }
        let client = try startDownload(harness)
        #expect(harness.gateway.wait { storage.hasOverdueWrites })
        if !recoversFirst { #expect(try client.readMessage().body.isSame(as: Self.body)) }
        _ = write(ends[1], [UInt8](repeating: 0, count: threads), threads)
        #expect(harness.gateway.wait { harness.gateway.activeRequests(backend.address) == 0 })
        if recoversFirst { #expect(try client.readMessage().body.isSame(as: Self.body)) }
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func onlyALaggingClientWithSpaceIsBuffered() {
        func isBuffered(sentBytes: UInt64 = 1 << 20, awaitsClient: Bool = true, hasSpace: Bool = true) -> Bool {
            let decision = ResponseBuffering.ifSlow(graceEnd: .zero).decide(
                sentBytes: sentBytes, awaitsClient: awaitsClient, at: Instant.zero + .seconds(1), hasSpace: { hasSpace }
            )
            return decision == .startBuffering
        }
        #expect(isBuffered())
        #expect(!isBuffered(sentBytes: 100 << 20))
        #expect(!isBuffered(awaitsClient: false))
        #expect(!isBuffered(hasSpace: false))
    }

    @Test(
        arguments: [
            ("application/json", 100, 8 << 20, true), ("multipart/form-data; boundary=a", 1 << 20, 8 << 20, true),
            ("application/json", 2 << 20, 8 << 20, false), ("video/mp4", 100, 8 << 20, false),
            ("application/json", 100, 0, false), ("application/vnd.api+json", 100, 8 << 20, true),
            ("text/xml", 100, 8 << 20, true), ("application/x-rtsp-tunnelled", 100, 8 << 20, false),
        ] as [(String, Int, Int, Bool)])
    func smallFormIsReadFirst(type: String, count: Int, memoryBytes: Int, isBuffered: Bool) throws {
        let (backend, body) = (try TestBackend(named: "one"), Harness.body(count))
        let harness = try Harness(
            [backend], .none, settings: NodeBufferingSettings(memoryBytes: memoryBytes, diskBytes: 0))
        let client = try harness.start("Content-Type: \(type)\r\nContent-Length: \(count)")
        #expect(harness.gateway.wait { harness.usage.memoryBytes > 0 || backend.connectionCount > 0 })
        #expect(backend.connectionCount == (isBuffered ? 0 : 1))
        #expect(harness.usage.memoryBytes <= 1 << 20)
        try client.send(body)
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.last?.body.isSame(as: body) == true)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test(
        arguments: [IOEngineKind.epoll, .ioUring],
        [
            ("application/json", 0, true), ("application/json", 100, true), ("text/xml", 100_000, true),
            ("application/json", 3_000_000, false), ("video/mp4", 100, false),
            ("application/json\r\nTrailer: X-Sum", 100, false),
        ] as [(String, Int, Bool)])
    func smallChunkedDocumentGetsALength(engine: IOEngineKind, upload: (String, Int, Bool)) throws {
        let (type, count, hasLength) = upload
        let (backend, body) = (try TestBackend(named: "one"), Harness.body(count))
        let harness = try Harness([backend], .none, settings: NodeBufferingSettings(diskBytes: 0), engine: engine)
        let client = try harness.gateway.connect()
        let head: String =
            "POST / HTTP/1.1\r\nHost: test\r\nContent-Type: \(type)\r\nTransfer-Encoding: chunked\r\n\r\n"
        try client.send(Array(head.utf8) + Harness.chunked(body) + Array(TestSocket.get.utf8))
        #expect(try [client.readMessage().status, client.readMessage().status] == [200, 200])
        let request = try #require(backend.requests.first)
        #expect(request.all("Content-Length") == (hasLength ? ["\(count)"] : []))
        #expect(request.all("Transfer-Encoding") == (hasLength ? [] : ["chunked"]))
        #expect(request.body.isSame(as: body))
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test(arguments: [IOEngineKind.epoll, .ioUring], ["", "5\r\nhel"])
    func chunkedDocumentThatPausesIsStreamed(engine: IOEngineKind, start: String) throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend], .none, engine: engine)
        let client = try harness.start("Content-Type: application/json\r\nTransfer-Encoding: chunked")
        try client.send(start)
        #expect(harness.gateway.wait { backend.connectionCount == 1 })
        try client.send(String("5\r\nhello\r\n0\r\n\r\n".dropFirst(start.count)))
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.last?.text == "hello" && backend.requests.last?["Transfer-Encoding"] == "chunked")
        #expect(harness.waitUntilAllIsReleased())
    }
}
