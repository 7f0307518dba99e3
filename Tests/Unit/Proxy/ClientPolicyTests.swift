import Glibc
import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Configured client limits and trusted proxies, tested through a real worker.
@Suite struct ClientPolicyTests {
    private static let loopback = IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!

    @Test func enforcesConfiguredHeadLimits() throws {
        let backend = try TestBackend(named: "one")
        let limits = ClientLimits(head: HeadLimits(bytes: 2048, requestLineBytes: 256, fields: 16))
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(limits: limits))
        func status(_ path: String, _ fields: String) throws -> Int {
            try gateway.connect().get(path, fields: fields).status
        }
        // The request line is 15 bytes longer than its path. These heads have 29 bytes besides the path and the extra
        // fields.
        #expect(try status("/" + String(repeating: "a", count: 240), "") == 200)
        #expect(try status("/" + String(repeating: "a", count: 241), "") == 414)
        #expect(try status("/", String(repeating: "A: b\r\n", count: 15)) == 200)
        #expect(try status("/", String(repeating: "A: b\r\n", count: 16)) == 431)
        #expect(try status("/", "A: \(String(repeating: "b", count: 2000))\r\n") == 200)
        #expect(try status("/", "A: \(String(repeating: "b", count: 2048))\r\n") == 431)
    }

    @Test func bodyOverTheLimitGets413() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(limits: ClientLimits(bodyBytes: 5)))
        let fits = try gateway.connect()
        try fits.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello")
        #expect(try fits.readMessage().status == 200)
        try fits.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n")
        #expect(try fits.readMessage().status == 200)
        for body in ["Content-Length: 6\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n3\r\nhel\r\n3\r\nlo!\r\n"] {
            let client = try gateway.connect()
            try client.send("POST / HTTP/1.1\r\nHost: a\r\n\(body)")
            let response = try client.readMessage()
            #expect(response.status == 413)
            #expect(response["Connection"] == "close")
        }
        #expect(backend.requests.count == 2)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func longChunkedBodyOverTheLimitAbortsTheRequest() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let limits = ClientLimits(bodyBytes: 200_000)
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(limits: limits))
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n")
        let chunk = "10000\r\n\(String(repeating: "x", count: 0x10000))\r\n"
        for _ in 0..<4 { try client.send(chunk) }
        #expect(try client.readMessage().status == 413)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func newLimitsApplyToTheNextRequest() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        let target = "/" + String(repeating: "a", count: 400)
        #expect(try client.get(target).status == 200)
        gateway.publish(
            TestGateway.configuration(
                [backend.address],
                clients: ClientPolicy(limits: ClientLimits(head: HeadLimits(requestLineBytes: 256)))))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get(target).status == 414)
    }

    @Test func respondsLocallyToOptionsWithZeroMaxForwards() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        for _ in 0..<2 {
            try client.send("OPTIONS / HTTP/1.1\r\nHost: a\r\nMax-Forwards: 0\r\n\r\n")
            let response = try client.readMessage()
            #expect(response.status == 200)
            #expect(response.text.contains("Max-Forwards"))
        }
        #expect(backend.requests.isEmpty)
        try client.send("OPTIONS / HTTP/1.1\r\nHost: a\r\nMax-Forwards: 1\r\n\r\n")
        #expect(try client.readMessage().text == "one")
        #expect(backend.requests.first?["Max-Forwards"] == "0")
    }

    @Test func retriesAsOftenAsConfigured() throws {
        let dead = try (0..<8).map { _ in
            try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        }
        for retries in [0, 1, 7] {
            let gateway = try TestGateway(dead.map(\.address), retries: retries)
            let before = dead.reduce(0) { $0 + $1.requests.count }
            #expect(try gateway.connect().get().status == 502)
            #expect(dead.reduce(0) { $0 + $1.requests.count } - before == retries + 1)
            #expect(gateway.pool.statistics.retries == UInt64(retries))
        }
    }

    @Test func keepsForwardingHeadersOfTrustedProxy() throws {
        let backend = try TestBackend(named: "one")
        let policy = ClientPolicy(proxies: TrustedProxies([ClientPolicyTests.loopback]))
        let gateway = try TestGateway([backend.address], clients: policy)
        let client = try gateway.connect()
        _ = try client.get(fields: "X-Forwarded-For: 6.6.6.6, 192.0.2.7\r\nX-Forwarded-Proto: https\r\n")
        _ = try client.get()
        #expect(backend.requests.map { $0["X-Forwarded-For"] } == ["6.6.6.6, 192.0.2.7, 127.0.0.1", "127.0.0.1"])
        #expect(backend.requests.map { $0["X-Forwarded-Proto"] } == ["https", gateway.scheme])
    }

    @Test func ipHashUsesClientAddressBehindTrustedProxy() throws {
        let backends = try (0..<4).map { try TestBackend(named: "\($0)") }
        let upstream = Upstream(
            name: "main", algorithm: .ipHash, backends: backends.map { Backend(address: $0.address) }, health: nil)
        var configuration = TestGateway.configuration([])
        configuration.upstreams = [upstream]
        let untrusting = try TestGateway(configuration)
        configuration.clients.proxies.networks = [ClientPolicyTests.loopback]
        let trusting = try TestGateway(configuration)
        let clients = (0..<32).map { "192.0.2.\($0)" }
        func choices(of gateway: TestGateway) throws -> [String] {
            try clients.map { try gateway.connect().get(fields: "X-Forwarded-For: \($0)\r\n").text }
        }
        #expect(try choices(of: trusting) == ipHashChoices(of: clients, among: backends.map(\.address)))
        #expect(try Set(choices(of: untrusting)).count == 1)
    }

    @Test func connectionLimitCountsRequestsBehindTrustedProxy() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                if request.startLine.contains("/slow") { _ = try socket.readToEnd() }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
            }
        }
        let policy = ClientPolicy(
            limits: ClientLimits(connectionsPerAddress: 1), proxies: TrustedProxies([ClientPolicyTests.loopback]))
        let gateway = try TestGateway([backend.address], clients: policy)
        let slow = try gateway.connect()
        try slow.send("GET /slow HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n")
        #expect(gateway.wait { backend.requests.count == 1 })
        let proxy = try gateway.connect()
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.7\r\n").status == 429)
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.8\r\n").status == 200)
        slow.resetOnClose()
        _ = consume slow
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
        #expect(try proxy.get(fields: "X-Forwarded-For: 192.0.2.7\r\n").status == 200)
    }

    @Test(arguments: [IOEngineKind.epoll, .ioUring])
    func kernelProbesASilentClient(engine: IOEngineKind) throws {
        let backend = try TestBackend(named: "one")
        let options: DataPlaneOptions = DataPlaneOptions(limits: TestGateway.limits, engine: engine)
        let gateway = try TestGateway([backend.address], options: options)
        let client = try gateway.connect()
        #expect(try client.get().status == 200)
        let (local, peer): (SocketAddress?, SocketAddress?) = (client.localAddress, client.peerAddress)
        let accepted: Int32 = try #require(
            (0..<getdtablesize()).first { Socket.peerAddress(of: $0) == local && Socket.localAddress(of: $0) == peer })
        func option(_ level: Int32, _ name: Int32) -> Int32 {
            var (value, length): (Int32, socklen_t) = (-1, 4)
            getsockopt(accepted, level, name, &value, &length)
            return value
        }
        #expect(option(SOL_SOCKET, SO_KEEPALIVE) == 1)
        #expect([TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT].map { option(Int32(IPPROTO_TCP), $0) } == [60, 10, 6])
        withExtendedLifetime((client, gateway)) {}
    }
}
