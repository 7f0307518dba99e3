import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Subrequests reach their upstream by the same path as client requests.
@Suite struct SubrequestFlowTests {
    enum Kind: CaseIterable {
        case forwardAuth, mirror
    }

    private static let allowed = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

    /// Returns a gateway that makes a subrequest to `servers` for every request.
    private func gateway(
        _ kind: Kind, to servers: [TestBackend], before backend: TestBackend, proxyProtocol: ProxyHeaderVersion? = nil
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        var upstream = Upstream(
            name: "side", backends: servers.map { Backend(address: $0.address) }, health: nil,
            timeouts: TestGateway.timeouts)
        upstream.proxyProtocol = proxyProtocol
        configuration.upstreams.append(upstream)
        var behavior =
            switch kind {
            case .forwardAuth: RouteBehavior(auth: [.provider("sso")])
            case .mirror: RouteBehavior(mirror: RouteMirror(upstream: "side"))
            }
        behavior.bodyBytes = 1024
        configuration.routes = [
            Route(paths: ["/"], action: .upstream("main"), behavior: behavior),
            Route(paths: ["/direct"], action: .upstream("side")),
        ]
        configuration.authProviders = [
            AuthProvider(name: "sso", .forward(ForwardAuthSettings(upstream: "side", path: "/")))
        ]
        return try TestGateway(configuration)
    }

    @Test(arguments: Kind.allCases) func reusesItsConnectionAndCountsForItsUpstream(kind: Kind) throws {
        let (backend, server) = (try TestBackend(named: "main"), try TestBackend(responding: { _ in Self.allowed }))
        let gateway = try gateway(kind, to: [server], before: backend)
        let client = try gateway.connect()
        for count: UInt64 in 1...3 {
            #expect(try client.get().status == 200)
            #expect(gateway.wait { gateway.stats(upstream: "side").responses[1] == count })
        }
        #expect(server.requests.count == 3 && server.connectionCount == 1)
    }

    /// Giving up early helps only if another server can take over.
    @Test func forwardAuthGivesUpEarlyOnOneOfSeveralServersButWaitsForTheOnlyOne() throws {
        let backend = try TestBackend(named: "main")
        let slow = try TestBackend { socket, server in
            server.record(try socket.readMessage())
            if server.waitForRelease() { try socket.send(Self.allowed) }
        }
        let hung = try (0..<2).map { _ in try TestBackend { socket, _ in _ = try socket.readToEnd() } }
        let withOne = try gateway(.forwardAuth, to: [slow], before: backend)
        let withTwo = try gateway(.forwardAuth, to: hung, before: backend)
        let (earlier, later) = try (withOne.connect(), withTwo.connect())
        try earlier.send(TestSocket.get)
        try #require(slow.waitForRequests(1))
        // The client leaves before the long timeout and before that of the upstream.
        later.setTimeout(seconds: 30)
        #expect(try later.get().status == 503)
        slow.release()
        #expect(try earlier.readMessage().status == 200)
        withExtendedLifetime((withOne, withTwo)) {}
    }

    @Test(arguments: Kind.allCases) func isRetriedAtAnotherBackend(kind: Kind) throws {
        let (backend, server) = (try TestBackend(named: "main"), try TestBackend(responding: { _ in Self.allowed }))
        let closing = try TestBackend { socket, _ in _ = try socket.readMessage() }
        let gateway = try gateway(kind, to: [closing, server], before: backend)
        let client = try gateway.connect()
        for count in 1...4 {
            #expect(try client.get().status == 200)
            #expect(server.waitForRequests(count))
        }
        #expect(closing.connectionCount > 0)
    }

    @Test func forwardAuthStartsWithTheClientsProxyHeader() throws {
        let backend = try TestBackend(named: "main")
        let server = try TestBackend { socket, server in
            let header = String(decoding: try socket.readBytes(through: "\r\n"), as: UTF8.self)
            var request = try socket.readMessage()
            request.startLine = header
            server.record(request)
            try socket.send(Self.allowed)
        }
        let gateway = try gateway(.forwardAuth, to: [server], before: backend, proxyProtocol: .v1)
        #expect(try gateway.connect().get().status == 200)
        #expect(server.waitForRequests(1))
        let words = try #require(server.requests.first).startLine.split(whereSeparator: \.isWhitespace)
        #expect(words.prefix(4) == ["PROXY", "TCP4", "127.0.0.1", "127.0.0.1"])
        #expect(words.last == "\(gateway.address.port)")
    }

    /// A client could otherwise smuggle a request to the server, and have its response taken for a verdict.
    @Test func forwardAuthNeverSharesAConnectionWithClientRequests() throws {
        let (backend, server) = (try TestBackend(named: "main"), try TestBackend(responding: { _ in Self.allowed }))
        let gateway = try gateway(.forwardAuth, to: [server], before: backend)
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get("/direct").text == "ok" && client.get().text == "main") }
        #expect(server.requests.count == 6 && server.connectionCount == 2)
    }

    @Test func rejectedBodyIsNotMirrored() throws {
        let (backend, server) = (try TestBackend(named: "main"), try TestBackend(responding: { _ in Self.allowed }))
        let gateway = try gateway(.mirror, to: [server], before: backend)
        let (client, body) = (try gateway.connect(), String(repeating: "x", count: 0x800))
        try client.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n800\r\n\(body)\r\n0\r\n\r\n")
        #expect(try client.readMessage().status == 413)
        #expect(try gateway.connect().get("/direct").text == "ok")
        #expect(server.connectionCount == 1)
    }

    /// The verdict is in the head, so a slow body delays nobody.
    @Test func forwardAuthDecidesBeforeItsResponseBodyEnds() throws {
        let backend = try TestBackend(named: "main")
        let server = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\npart")
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(.forwardAuth, to: [server], before: backend)
        #expect(try gateway.connect().get().text == "main")
    }

    /// The next request reuses the slot of the one that ended, and must not inherit its verdict.
    @Test func verdictForAClientThatLeftAdmitsNobodyElse() throws {
        let backend = try TestBackend(named: "main")
        let server = try TestBackend { socket, server in
            let request = try socket.readMessage()
            server.record(request)
            guard request["Cookie"] != nil else {
                _ = server.waitForRequests(3)
                return try socket.send("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
            }
            _ = server.waitForRequests(2)
            try socket.send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            // The gateway resets a connection that it cannot reuse.
            _ = try? socket.readToEnd()
            server.record(request)
        }
        let gateway = try gateway(.forwardAuth, to: [server], before: backend)
        do {
            let leaving = try gateway.connect()
            try leaving.send("GET / HTTP/1.1\r\nHost: a\r\nCookie: valid\r\n\r\n")
            #expect(server.waitForRequests(1))
            leaving.resetOnClose()
        }
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(try gateway.connect().get().status == 403)
        #expect(server.requests.count == 3 && backend.requests.isEmpty)
    }
}
