import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// One client's trouble on a shared backend connection must not reach the others.
@Suite struct HTTP2IsolationTests {
    private typealias Frame = HTTP2TestPeer.Frame

    /// Responds to every request except those for `/hold`, and closes the connection on a field above 8 KB, like nginx.
    private static func backend(settings: [UInt8] = []) throws -> TestBackend {
        try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket, settings: settings)
            peer.sendsWindowUpdates = false
            while true {
                let head = try peer.next(.headers)
                let request = HTTP2TestPeer.Request(stream: head.stream, fields: try peer.inflate(head))
                if request.fields.contains(where: { $0.value.utf8.count > 8192 }) { return }
                if request[":path"] == "/hold" {
                    try peer.sendHead(to: request)
                } else {
                    try peer.respond(
                        request, request.fields.filter { $0.name == "cookie" }.map(\.value).joined(separator: "; "))
                }
            }
        }
    }

    private static func hold(_ stream: UInt32, on client: HTTP2TestPeer, _ fields: [(String, String)] = []) throws {
        try client.sendRequest(stream, HTTP2TestPeer.post("/hold", fields), ends: false)
        _ = try client.inflate(client.next(.headers, on: stream))
    }

    @Test func oversizedHeadEndsOnlyItsOwnConnection() throws {
        let backend = try Self.backend()
        let gateway = try TestGateway.http2(backend)
        let other = try HTTP2TestPeer(gateway)
        try Self.hold(1, on: other)
        #expect(
            try gateway.connect().get(fields: "X-Large: \(String(repeating: "x", count: 12_000))\r\n").status == 502)
        try other.synchronize()
        #expect(!other.pendingFrames.contains { $0.kind == .reset })
        #expect(gateway.failures(backend.address) == 0 && gateway.avoidance(backend.address) == nil)
    }

    @Test func busyBackendWithAFullReceiveBufferKeepsItsConnection() throws {
        let count = 8 << 20
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket, settings: HTTP2TestPeer.setting(4, 1 << 30))
            peer.sendsWindowUpdates = false
            try peer.send(Frame(.windowUpdate, Frame.number(1 << 30)))
            let head = try peer.next(.headers)
            // The backend computes for many periods of `pingTimeout`, in which TCP has no room for the upload.
            sleep(for: .seconds(2))
            while try !peer.next(.data).endsStream {}
            try peer.respond(HTTP2TestPeer.Request(stream: head.stream, fields: try peer.inflate(head)), "done")
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway.http2(backend) {
            $0.upstreams[0].http2 = BackendHTTP2Settings(
                pingInterval: .milliseconds(100), pingTimeout: .milliseconds(100))
        }
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: \(count)\r\n\r\n")
        try client.send(repeating: 0, count: count)
        #expect(try client.readMessage().text == "done")
    }

    @Test func uploadThatTheBackendHoldsUpIsNotTheClientsFault() throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket, settings: HTTP2TestPeer.setting(4, 0))
            _ = try peer.next(.headers)
            backend.release()
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway.http2(backend) {
            $0.clients.timeouts.requestBody = .seconds(1)
            $0.upstreams[0].timeouts.response = .seconds(2)
        }
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 3\r\n\r\n1")
        _ = backend.waitForRelease()
        try client.send("2")
        #expect(try client.readMessage().status == 504)
    }

    @Test func longCookiesArriveInFieldsThatServersAccept() throws {
        let backend = try Self.backend()
        let gateway = try TestGateway.http2(backend)
        let cookies = (0..<4).map { "c\($0)=" + String(repeating: "x", count: 3000) }.joined(separator: "; ")
        for _ in 0..<3 {
            #expect(try gateway.connect().get(fields: "Cookie: \(cookies)\r\n").text == cookies)
            #expect(gateway.wait { gateway.pool.statistics.backendStreams == 0 })
        }
        #expect(backend.connectionCount == 1, "an exclusive connection is reused once it is idle")
    }

    @Test func headAboveTheBackendsLimitIsNotSent() throws {
        let backend = try Self.backend(settings: HTTP2TestPeer.setting(6, 1000))
        let gateway = try TestGateway.http2(backend)
        #expect(try gateway.connect().get(fields: "X-Large: \(String(repeating: "x", count: 1000))\r\n").status == 431)
        #expect(try gateway.connect().get().status == 200)
    }

    @Test func bodyAvoidsAConnectionWhoseWindowIsUsedUp() throws {
        let backend = try Self.backend()
        let gateway = try TestGateway.http2(backend)
        let client = try HTTP2TestPeer(gateway)
        try Self.hold(1, on: client)
        for _ in 0..<4 { try client.send(Frame(.data, stream: 1, [UInt8](repeating: 0, count: 16_000))) }
        #expect(gateway.wait { gateway.pool.statistics.bytesReceived > 64_000 })
        try client.synchronize()
        try client.sendRequest(3, HTTP2TestPeer.get())
        #expect(try client.readResponse(3).status == 200 && backend.connectionCount == 1)
        try Self.hold(5, on: client)
        #expect(backend.connectionCount == 2)
    }

    @Test func largeUploadSharesNoConnection() throws {
        let backend = try Self.backend()
        let gateway = try TestGateway.http2(backend)
        let client = try HTTP2TestPeer(gateway)
        try Self.hold(1, on: client, [("content-length", "1000000")])
        #expect(try gateway.connect().get().status == 200 && backend.connectionCount == 2)
    }

    @Test func connectionWithManyCancelledStreamsIsReplaced() throws {
        let backend = try Self.backend()
        let client = try HTTP2TestPeer(try TestGateway.http2(backend))
        for stream in stride(from: UInt32(1), to: 250, by: 2) {
            try Self.hold(stream, on: client)
            try client.send(Frame(.reset, stream: stream, Frame.number(8)))
        }
        #expect(backend.connectionCount == 2)
    }

    @Test func unansweredPingSparesRequestsInFlight() throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let request = try peer.readRequest()
                if request[":path"] == "/busy" {
                    _ = try peer.next(.ping)
                    _ = backend.waitForRelease()
                }
                try peer.respond(request, "done")
            }
        }
        let gateway = try TestGateway.http2(backend) {
            $0.upstreams[0].http2 = BackendHTTP2Settings(
                pingInterval: .milliseconds(100), pingTimeout: .milliseconds(100))
        }
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.post("/busy"))
        var stream: UInt32 = 1
        while backend.connectionCount < 2, stream < 180 {
            _ = client.socket.hasInput(withinMilliseconds: 50)
            try client.synchronize()
            stream += 2
            try client.sendRequest(stream, HTTP2TestPeer.get())
        }
        #expect(backend.connectionCount >= 2)
        backend.release()
        #expect(try client.next(.data, on: 1).payload == Array("done".utf8))
    }

    @Test func uploadThatCrossesAGoAwayIsSentAgain() throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            let request = try peer.readRequest()
            if backend.connectionCount == 1 {
                try peer.send(Frame(.goAway, Frame.number(0) + Frame.number(0)))
            } else {
                try peer.respond(request, "\(request.body.count)")
            }
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway.http2(backend)
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 60000\r\n\r\n")
        try client.send(repeating: 1, count: 60_000)
        #expect(try client.readMessage().text == "60000")
    }

    @Test func oneWorkerMayUseAllBackendConnections() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        var options = DataPlaneOptions(limits: ConnectionLimits(clients: 16, backendConnections: 8, idlePerBackend: 8))
        options.workers = 4
        let client = try HTTP2TestPeer(try TestGateway([backend.address], options: options, acceptsHTTP2: true))
        for stream in stride(from: UInt32(1), to: 16, by: 2) { try client.sendRequest(stream, HTTP2TestPeer.get()) }
        #expect(backend.waitForRequests(8))
        try client.sendRequest(17, HTTP2TestPeer.get())
        #expect(try client.readResponse(17).status >= 500 && backend.connectionCount == 8)
    }
}
