import Glibc
import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The PROXY protocol through a real worker, both from downstream proxies and to backends.
@Suite struct ProxyProtocolFlowTests {
    private static let loopback = IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!
    private static let otherNetwork = IPNetwork(IPAddress("10.0.0.0")!, prefixLength: 8)!
    private static let v1Header = "PROXY TCP4 192.0.2.7 203.0.113.1 49152 443\r\n"
    private static let v2Header: [UInt8] =
        [13, 10, 13, 10, 0, 13, 10] + Array("QUIT\n".utf8) + [
            0x21, 0x11, 0, 12, 192, 0, 2, 8, 203, 0, 113, 1, 1, 2, 3, 4,
        ]

    /// Returns a gateway whose listener expects a PROXY header and accepts it only from the network `proxies`.
    private func gateway(
        _ configuration: GatewayConfiguration, proxies: IPNetwork = loopback,
        options: DataPlaneOptions = DataPlaneOptions(limits: TestGateway.limits)
    ) throws -> TestGateway {
        let gateway = try TestGateway(configuration, options: options)
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(
            ListenerSettings(tlsServer: try gateway.pki?.server(), proxyProtocolSources: [proxies]), port: 0)
        gateway.pool.setSettings(settingsMap)
        // Settings apply only to later connections. Once the workers reject this probe, they have the new settings.
        #expect(
            gateway.wait {
                let probe = try? TestSocket(to: gateway.address)
                try? probe?.sendRaw(Array("X".utf8))
                _ = probe?.hasInput(withinMilliseconds: 100)
                return gateway.pool.statistics.refusedProxyHeaders.values.contains { $0 > 0 }
            })
        return gateway
    }

    private func connect(_ gateway: TestGateway, _ header: [UInt8]) throws -> TestSocket {
        let socket = try TestSocket(to: gateway.address)
        try socket.sendRaw(header)
        if let pki = gateway.pki { try socket.startTLS(TLSTestPeer(try pki.client())) }
        return socket
    }

    @Test func takesClientAddressFromTheHeader() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(TestGateway.configuration([backend.address]))
        for header in [Array(Self.v1Header.utf8), Self.v2Header, Array("PROXY UNKNOWN\r\n".utf8)] {
            let client = try connect(gateway, header)
            for _ in 0..<2 { #expect(try client.get().text == "one") }
        }
        let expectedClients = ["192.0.2.7", "192.0.2.7", "192.0.2.8", "192.0.2.8", "127.0.0.1", "127.0.0.1"]
        #expect(backend.requests.map { $0["X-Forwarded-For"] } == expectedClients)
        #expect(gateway.pool.statistics.proxyHeaders == 3)
    }

    @Test func headerMayArriveByteByByteOrWithTheRequest() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(TestGateway.configuration([backend.address]))
        let slow = try TestSocket(to: gateway.address)
        for byte in Self.v2Header { try slow.sendRaw([byte]) }
        if let pki = gateway.pki { try slow.startTLS(TLSTestPeer(try pki.client())) }
        #expect(try slow.get().text == "one")
        if gateway.pki == nil {
            let quick = try TestSocket(to: gateway.address)
            try quick.send(Self.v1Header + TestSocket.get + TestSocket.get)
            for _ in 0..<2 { #expect(try quick.readMessage().text == "one") }
        }
        #expect(Set(backend.requests.compactMap { $0["X-Forwarded-For"] }).isSubset(of: ["192.0.2.7", "192.0.2.8"]))
    }

    @Test func rejectsAndCountsInvalidHeaders() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(TestGateway.configuration([backend.address]))
        let cases: [(String, ProxyHeaderError)] = [
            (TestSocket.get, .missing), ("PROXY TCP4 nonsense\r\n", .malformed),
            ("PROXY UNKNOWN" + String(repeating: " ", count: 200), .tooLong),
        ]
        for (text, error) in cases {
            let before = gateway.pool.statistics.refusedProxyHeaders[error] ?? 0
            let client = try TestSocket(to: gateway.address)
            try client.sendRaw(Array(text.utf8))
            #expect(throws: TestSocket.TransferError.self) { try client.readMessage() }
            #expect(gateway.wait { (gateway.pool.statistics.refusedProxyHeaders[error] ?? 0) > before })
        }
        let partial = try TestSocket(to: gateway.address)
        try partial.sendRaw(Array("PROXY TC".utf8))
        partial.shutdownWrite()
        #expect(gateway.wait { gateway.pool.statistics.refusedProxyHeaders[.aborted] == 1 })
        #expect(backend.requests.isEmpty)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
    }

    @Test func acceptsHeaderOnlyFromTrustedSources() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(TestGateway.configuration([backend.address]), proxies: Self.otherNetwork)
        let client = try TestSocket(to: gateway.address)
        #expect(throws: (any Error).self) {
            try client.sendRaw(Array((Self.v1Header + TestSocket.get).utf8))
            _ = try client.readMessage()
        }
        #expect(gateway.wait { (gateway.pool.statistics.refusedProxyHeaders[.untrustedSource] ?? 0) >= 2 })
        #expect(backend.requests.isEmpty)
    }

    @Test func incompleteHeaderTimesOut() throws {
        let backend = try TestBackend(named: "one")
        var configuration = TestGateway.configuration([backend.address])
        configuration.clients.timeouts.requestHead = .milliseconds(100)
        let gateway = try gateway(configuration)
        let client = try TestSocket(to: gateway.address)
        try client.sendRaw(Array("PROXY ".utf8))
        #expect(gateway.wait { gateway.pool.statistics.refusedProxyHeaders[.timeout] == 1 })
        #expect(throws: TestSocket.TransferError.self) { try client.readMessage() }
    }

    @Test func connectionLimitUsesAddressFromTheHeader() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(
            TestGateway.configuration(
                [backend.address], clients: ClientPolicy(limits: ClientLimits(connectionsPerAddress: 1))))
        let first = try connect(gateway, Array(Self.v1Header.utf8))
        #expect(try first.get().text == "one")
        #expect(throws: (any Error).self) { try connect(gateway, Array(Self.v1Header.utf8)).get() }
        let other = try connect(gateway, Self.v2Header)
        #expect(try other.get().text == "one")
        #expect(try first.get().text == "one")
    }

    @Test func ipHashUsesAddressFromTheHeader() throws {
        let backends = try (0..<4).map { try TestBackend(named: "\($0)") }
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].algorithm = .ipHash
        let gateway = try gateway(configuration)
        let clients = (0..<32).map { "192.0.2.\($0)" }
        let chosen = try clients.map { client in
            try connect(gateway, Array("PROXY TCP4 \(client) 203.0.113.1 1 2\r\n".utf8)).get().text
        }
        #expect(chosen == ipHashChoices(of: clients, among: backends.map(\.address)))
    }

    @Test func drainClosesConnectionsThatSentNoHeader() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(TestGateway.configuration([backend.address]))
        let silent = try TestSocket(to: gateway.address)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 1 })
        gateway.pool.stop(drainingUntil: .now() + .seconds(20))
        #expect(throws: TestSocket.TransferError.self) { try silent.readMessage() }
    }

    // PROXY headers sent to backends.

    /// A backend that reads the PROXY header of each connection and returns it as the response body.
    private static func proxyHeaderEchoBackend() throws -> TestBackend {
        try TestBackend { socket, backend in
            let header = try socket.readBytes(through: "\r\n")
            while true {
                backend.record(try socket.readMessage())
                let text = String(decoding: header.dropLast(2), as: UTF8.self)
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)")
            }
        }
    }

    @Test func sendsHeaderToBackendAndNeverSharesTheConnection() throws {
        let backend = try Self.proxyHeaderEchoBackend()
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].proxyProtocol = .v1
        configuration.clients.proxies.networks = [Self.loopback]
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        let directHeader = try client.get().text.split(separator: " ")
        #expect(directHeader.prefix(4) == ["PROXY", "TCP4", "127.0.0.1", "127.0.0.1"])
        #expect(directHeader.last == "\(gateway.address.port)")
        let others = try (1...3).map { try client.get(fields: "X-Forwarded-For: 192.0.2.\($0)\r\n").text }
        #expect(others.map { $0.split(separator: " ")[2] } == ["192.0.2.1", "192.0.2.2", "192.0.2.3"])
        #expect(others.allSatisfy { $0.split(separator: " ")[4] == "0" })
        #expect(backend.connectionCount == 4)
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 5\r\n\r\nhello")
        #expect(try client.readMessage().text.hasPrefix("PROXY TCP4 127.0.0.1"))
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
    }

    @Test func sendsVersionTwoHeaderBeforeTheRequest() throws {
        let backend = try TestBackend { socket, backend in
            let header = try socket.readBytes(count: 28)
            backend.record(try socket.readMessage())
            let isExpected = header.prefix(16) == Self.v2Header.prefix(16) && header[16..<20] == [127, 0, 0, 1]
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(isExpected ? "y" : "n")")
        }
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].proxyProtocol = .v2
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        for _ in 0..<2 { #expect(try client.get().text == "y") }
    }

    @Test func discardsIdleConnectionsWhenTheHeaderIsEnabled() throws {
        let backend = try TestBackend { socket, backend in
            var header: [UInt8] = []
            while true {
                let firstLine = try socket.readBytes(through: "\r\n")
                if firstLine.starts(with: Array("PROXY".utf8)) {
                    header = firstLine
                    continue
                }
                _ = try socket.readBytes(through: "\r\n\r\n")
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(header.isEmpty ? "n" : "y")")
            }
        }
        var configuration = TestGateway.configuration([backend.address])
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        #expect(try client.get().text == "n")
        configuration.upstreams[0].proxyProtocol = .v1
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().text == "y")
        configuration.upstreams[0].proxyProtocol = nil
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().text == "n")
    }
}
