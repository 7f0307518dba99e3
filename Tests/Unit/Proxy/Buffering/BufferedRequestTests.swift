import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct BufferedRequestTests {
    private typealias Harness = BufferingHarness

    @Test(arguments: [IOEngineKind.epoll, .ioUring], [0, 5, 100_000, 256 << 10, 3_000_000])
    func chunkedBodyArrivesWholeWithALength(engine: IOEngineKind, count: Int) throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend], engine: engine)
        let body = Harness.body(count)
        let client = try harness.start("Transfer-Encoding: chunked\r\nTrailer: X-Sum")
        try client.send(Harness.chunked(body, trailer: "X-Sum: 1\r\n") + Array(TestSocket.get.utf8))
        #expect(try client.readMessage().text == "one")
        #expect(try client.readMessage().text == "one")
        let request = try #require(backend.requests.first)
        #expect(request.all("content-length") == ["\(count)"])
        #expect(request["transfer-encoding"] == nil && request["trailer"] == nil)
        #expect(request.body.isSame(as: body))
        #expect(backend.requests.last?.startLine == "GET / HTTP/1.1")
        #expect(backend.connectionCount == 1)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func backendIsChosenAfterTheUpload() throws {
        let (old, new) = (try TestBackend(named: "old"), try TestBackend(named: "new"))
        let harness = try Harness([old])
        let body = Harness.body(1_000_000)
        let client = try harness.start("Content-Length: \(body.count)")
        try client.send(Array(body.dropLast()))
        #expect(harness.gateway.wait { harness.usage.diskBytes > 0 })
        #expect(harness.usage.files == 1)
        var configuration = harness.configuration
        configuration.upstreams[0].backends = [Backend(address: new.address)]
        harness.gateway.publish(configuration)
        let other = try harness.gateway.connect()
        try harness.gateway.poll { try other.get().text == "new" }
        try client.send([body[body.count - 1]])
        #expect(try client.readMessage().text == "new")
        #expect(new.requests.last?.body.isSame(as: body) == true)
        #expect(rmdir(harness.directory) == 0, "no file keeps its name")
    }

    /// The last case has an upstream that the request's own route did not name.
    @Test(arguments: [(0, "green", "green"), (1, "green", "main"), (0, "other", "main")])
    func anUploadFollowsABlueGreenSwitch(weightLeft: Int, successor: String, expected: String) throws {
        let backends = try ["main", "green", "other"].map { name in (name, try TestBackend(named: name)) }
        func split(_ weight: Int, _ second: String, _ secondWeight: Int) -> [Route] {
            let shares = [
                WeightedUpstream(upstream: "main", weight: weight),
                WeightedUpstream(upstream: second, weight: secondWeight),
            ]
            return [Route(paths: ["/"], action: .split(shares), behavior: RouteBehavior(buffering: BufferingPolicy()))]
        }
        let harness = try Harness([backends[0].1]) { configuration in
            configuration.upstreams += backends.dropFirst().map { name, backend in
                Upstream(name: name, backends: [Backend(address: backend.address)], health: nil)
            }
            configuration.routes = split(100, "green", 0)
        }
        let client = try harness.start("Content-Length: 2\r\nExpect: 100-continue")
        #expect(try client.readMessage().status == 100)
        var configuration = harness.configuration
        configuration.routes = split(weightLeft, successor, 1000)
        harness.gateway.publish(configuration)
        let other = try harness.gateway.connect()
        try harness.gateway.poll { try other.get().text == successor }
        try client.send("hi")
        #expect(try client.readMessage().text == expected)
    }

    @Test func gatewayAnswersExpectItself() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend])
        let client = try harness.start("Content-Length: 2\r\nExpect: 100-continue")
        #expect(try client.readMessage().status == 100)
        #expect(backend.connectionCount == 0)
        try client.send("hi")
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.map(\.text) == ["hi"])
        #expect(backend.requests.first?["expect"] == nil)
    }

    @Test func refusedRequestIsNotAskedForItsBody() throws {
        let harness = try Harness(
            [try TestBackend(named: "one")], RouteBehavior(auth: [.key], buffering: BufferingPolicy()))
        #expect(try harness.start("Content-Length: 2\r\nExpect: 100-continue").readMessage().status == 401)
    }

    @Test func http2BodyGetsALength() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend])
        let client = try HTTP2TestPeer(harness.gateway)
        try client.sendRequest(1, HTTP2TestPeer.post("/", [("expect", "100-continue")]), ends: false)
        #expect(try client.inflate(client.next(.headers, on: 1)).first?.value == "100")
        try client.send(.init(.data, stream: 1, [1, 2]), .init(.data, flags: HTTP2TestPeer.endStream, stream: 1, [3]))
        #expect(try client.readResponse(1).text == "one")
        #expect(backend.requests.first?["content-length"] == "3")
        #expect(backend.requests.first?.body == [1, 2, 3])
    }

    @Test(arguments: [(nil, 100 << 20), (200 << 20, 200 << 20), (10, 10)] as [(UInt64?, Int)])
    func announcedLengthIsLimited(setting: UInt64?, limit: Int) throws {
        let harness = try Harness(
            [try TestBackend(named: "one")], RouteBehavior(bodyBytes: setting, buffering: BufferingPolicy()))
        #expect(try harness.start("Content-Length: \(limit)\r\nExpect: 100-continue").readMessage().status == 100)
        #expect(try harness.start("Content-Length: \(limit + 1)\r\nExpect: 100-continue").readMessage().status == 413)
    }

    @Test func chunkedBodyIsLimited() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend], RouteBehavior(bodyBytes: 600_000, buffering: BufferingPolicy()))
        let client = try harness.start("Transfer-Encoding: chunked")
        try client.send(Harness.chunked(Harness.body(600_001)))
        #expect(try client.readMessage().status == 413)
        #expect(backend.connectionCount == 0)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func stalledUploadTimesOut() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend]) { $0.clients.timeouts.requestBody = .milliseconds(50) }
        #expect(try harness.start("Content-Length: 9").readMessage().status == 408)
        #expect(backend.connectionCount == 0)
    }

    @Test func abortedUploadReleasesItsSpace() throws {
        let harness = try Harness([try TestBackend(named: "one")])
        do {
            let client = try harness.start("Content-Length: 9000000")
            try client.send(Harness.body(2_000_000))
            #expect(harness.gateway.wait { harness.usage.diskBytes > 0 })
            client.resetOnClose()
        }
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test(arguments: [0, 1000, 2_000_000])
    func retrySendsTheBodyAgain(bytesBeforeFailure: Int) throws {
        let backend = try TestBackend { socket, backend in
            if backend.connectionCount == 1 {
                _ = try socket.readMessage(hasBody: false)
                _ = try socket.readBytes(count: bytesBeforeFailure)
                return
            }
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.1 204 No Content\r\n\r\n")
        }
        let harness = try Harness([backend])
        let body = Harness.body(2_000_000)
        #expect(try harness.upload(body, method: "PUT").status == 204)
        #expect(backend.requests.first?.body.isSame(as: body) == true)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func connectionIsNotReusedAfterAnEarlyResponse() throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage(hasBody: false)
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(backend.connectionCount)")
            _ = backend.waitForRelease()
        }
        defer { backend.release() }
        // The backend might still read the body, so that is kept until its idle timeout.
        let timeouts = UpstreamTimeouts(connect: .seconds(20), response: .seconds(60), idle: .seconds(1))
        let harness = try Harness([backend]) { configuration in
            configuration.upstreams = TestGateway.configuration([backend.address], timeouts: timeouts).upstreams
        }
        #expect(try harness.upload(Harness.body(20_000_000)).text == "1")
        #expect(try harness.gateway.connect().get().text == "2")
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func smallBodiesGoToDiskWhenMemoryIsShort() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend], settings: NodeBufferingSettings(memoryBytes: 0))
        let body = Harness.body(100_000)
        let client = try harness.start("Content-Length: \(body.count)")
        try client.send(Array(body.dropLast()))
        #expect(harness.gateway.wait { harness.usage.diskBytes > 80_000 && harness.usage.memoryBytes < 40_000 })
        try client.send([body[body.count - 1]])
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.first?.body.isSame(as: body) == true)
    }

    @Test(arguments: ["buffering.diskBytes", "too many files", "No such file"])
    func requestWithoutSpaceGets503(cause: String) throws {
        let (backend, log) = (try TestBackend(named: "one"), try TestLog(.json))
        let harness = try Harness(
            [backend], settings: NodeBufferingSettings(diskBytes: cause == "buffering.diskBytes" ? 400_000 : 1 << 30),
            maxFiles: cause == "too many files" ? 0 : 9, log: log)
        if cause == "No such file" { rmdir(harness.directory) }
        #expect(harness.problem == nil)
        let response = try harness.upload(Harness.body(1_000_000))
        #expect(response.status == 503 && response["retry-after"] == "1")
        #expect(try log.lines(1, harness.gateway)[0].contains("buffer-unavailable"))
        #expect(harness.problem?.contains(cause) == true)
        #expect(harness.gateway.pool.bufferStorage.problem(at: .now() + .seconds(30)) == nil)
        #expect(backend.connectionCount == 0)
        #expect(try harness.upload(Harness.body(100_000)).status == 200)
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func anUploadThatFitsIsNotStarvedByALaterOne() throws {
        let (backend, body) = (try TestBackend(named: "one"), Harness.body(1_000_000))
        let harness = try Harness([backend], settings: NodeBufferingSettings(diskBytes: 1_500_000))
        let first = try harness.start("Content-Length: \(body.count)")
        try first.send(Array(body[..<400_000]))
        #expect(harness.gateway.wait { harness.usage.diskBytes == body.count })
        #expect(try harness.upload(body).status == 503)
        try first.send(Array(body[400_000...]))
        #expect(try first.readMessage().status == 200)
    }

    @Test func aClientThatReadsOnlyAfterItsUploadSeesTheRefusal() throws {
        let harness = try Harness([try TestBackend(named: "one")])
        let client = try harness.start("Content-Length: 999000000")
        try client.send(repeating: 0, count: 30 << 20)
        #expect(try client.readMessage().status == 413)
    }

    @Test func unusableDirectoryIsFoundWithoutARequest() throws {
        let harness = try Harness([])
        rmdir(harness.directory)
        harness.gateway.pool.bufferStorage.check()
        #expect(harness.gateway.wait { harness.problem?.contains(harness.directory) == true })
    }

    @Test(arguments: [true, false], [100_000, 1_000_000])
    func largeRequestIsMirroredOnlyIfBuffered(isBuffered: Bool, count: Int) throws {
        let (backend, shadow) = (try TestBackend(named: "one"), try TestBackend(named: "shadow"))
        let behavior = RouteBehavior(
            mirror: RouteMirror(upstream: "shadow"), buffering: BufferingPolicy(requests: isBuffered))
        let harness = try Harness([backend], behavior) {
            $0.upstreams.append(Upstream(name: "shadow", backends: [Backend(address: shadow.address)], health: nil))
        }
        let body = Harness.body(count)
        #expect(try harness.upload(body).text == "one")
        #expect(backend.requests.first?.body.isSame(as: body) == true)
        #expect(harness.gateway.pool.statistics.mirrorsSkipped == (isBuffered ? 0 : 1))
        if isBuffered { #expect(shadow.waitForRequests(1) && shadow.requests[0].body.isSame(as: body)) }
        #expect(harness.waitUntilAllIsReleased())
    }

    @Test func grpcCallIsStreamed() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let call = HTTP2TestPeer.Request(stream: try peer.next(.headers).stream, fields: [])
            try peer.sendHead(to: call)
            try peer.sendBody(to: call, try peer.next(.data).payload, ends: false)
            _ = try socket.readToEnd()
        }
        let harness = try Harness([backend]) { $0.upstreams[0].version = .http2 }
        let client = try HTTP2TestPeer(harness.gateway)
        let fields = [("content-type", "application/grpc"), ("te", "trailers")]
        try client.sendRequest(1, HTTP2TestPeer.post("/", fields), ends: false)
        try client.send(.init(.data, stream: 1, [1, 2, 3]))
        #expect(try client.next(.data, on: 1).payload == [1, 2, 3])
    }

    @Test func grpcHeadersDoNotEvadeBufferingForHTTP1Backends() throws {
        let backend = try TestBackend(named: "one")
        let harness = try Harness([backend])
        let client = try harness.start(
            "Transfer-Encoding: chunked\r\nContent-Type: application/grpc\r\nConnection: TE\r\nTE: trailers")
        try client.send(Harness.chunked([1, 2]))
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.first?["content-length"] == "2")
    }
}
