import Configuration
import Glibc
import HTTP
import Model
import Posix
import Proxy
import Synchronization
import TLS
import Testing

@testable import GatewayTestKit

/// TLS to backends: data transfer, session resumption and certificate verification.
@Suite struct BackendTLSFlowTests {
    private static let name = "api.test"

    /// Builds gateways that connect to their backends with the given TLS settings.
    private struct TLSSetup {
        let settings: TLSClientSettings
        let securities: UpstreamTLSClientTable

        init(_ settings: TLSClientSettings) throws {
            self.settings = settings
            securities = UpstreamTLSClientTable([settings: .tls(try TLSClientContext(settings))])
        }

        /// Trusts the CA of `pki` and expects the test's server name.
        init(_ pki: TestPKI, _ change: (inout TLSClientSettings) -> Void = { _ in }) throws {
            var settings = TLSClientSettings(
                authority: pki.authorityFile, serverName: BackendTLSFlowTests.name)
            change(&settings)
            try self.init(settings)
        }

        func configuration(_ backends: [SocketAddress], connect: Nanoseconds = .seconds(10)) -> GatewayConfiguration {
            let timeouts = UpstreamTimeouts(connect: connect, response: .seconds(10), idle: .seconds(10))
            var configuration = TestGateway.configuration(backends, timeouts: timeouts)
            configuration.upstreams[0].tls = settings
            return configuration
        }

        func gateway(
            _ backends: [SocketAddress], _ engine: IOEngineKind, connect: Nanoseconds = .seconds(10)
        ) throws -> TestGateway {
            var options = DataPlaneOptions(limits: TestGateway.limits)
            options.workers = 1
            options.engine = engine
            return try TestGateway(
                configuration(backends, connect: connect), options: options, securities: securities)
        }
    }

    private static func echoBackend(_ pki: TestPKI) throws -> TestBackend {
        try TestBackend(
            tls: try pki.server(),
            responding: { request in
                "HTTP/1.1 200 OK\r\nContent-Length: \(request.body.count)\r\n\r\n\(request.text)"
            })
    }

    @Test(arguments: EngineHarness.engines)
    func forwardsBodiesOfAllSizesInBothDirections(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let backend = try Self.echoBackend(pki)
        let gateway = try TLSSetup(pki).gateway([backend.address], engine)
        let client = try gateway.connect()
        for size in [0, 1, 16_384, 70_000, 300_000, 1_500_000] {
            let body = String(repeating: "x", count: size)
            try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: \(size)\r\n\r\n\(body)")
            let response = try client.readMessage()
            #expect(response.status == 200 && response.body.count == size, "\(size)")
            try client.send(
                "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n"
                    + (size == 0 ? "" : "\(String(size, radix: 16))\r\n\(body)\r\n") + "0\r\n\r\n")
            #expect(try client.readMessage().body.count == size, "\(size) in a chunk")
        }
        // A single TLS connection served all requests.
        #expect(backend.connectionCount == 1)
        #expect(gateway.pool.statistics.backendHandshakes == 1)
        #expect(gateway.pool.statistics.failedBackendHandshakes == 0)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    /// The backend closes each connection, so every request needs a new one.
    @Test(arguments: EngineHarness.engines)
    func secondConnectionResumesTheSession(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let backend = try TestBackend(tls: try pki.server()) { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
            socket.shutdownWrite()
            _ = try socket.readToEnd()
        }
        let gateway = try TLSSetup(pki).gateway([backend.address], engine)
        let client = try gateway.connect()
        for _ in 0..<4 { #expect(try client.get().text == "ok") }
        #expect(backend.connectionCount == 4)
        #expect(backend.resumedCount == 3)
        #expect(gateway.pool.statistics.backendHandshakes == 1)
        #expect(gateway.pool.statistics.resumedBackendHandshakes == 3)
        // Reloading the certificate files discards idle connections and cached sessions.
        let setup = try TLSSetup(pki)
        gateway.publish(setup.configuration([backend.address]), securities: setup.securities)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().text == "ok")
        #expect(backend.resumedCount == 3)
    }

    /// A FIN would keep the gateway's port in TIME_WAIT.
    @Test(arguments: EngineHarness.engines)
    func aBackendWithoutKeepAliveGetsCloseNotifyAndThenAReset(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let accepted = Lock<TestSocket?>(nil)
        let backend = try TestBackend(tls: try pki.server()) { socket, backend in
            let request = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
            accepted.withLock { $0 = socket }
            backend.record(request)
        }
        let gateway = try TLSSetup(pki).gateway([backend.address], engine)
        #expect(try gateway.connect().get().text == "ok")
        try #require(backend.waitForRequests(1))
        let socket = accepted.withLock { $0.take() }
        let server = try #require(socket)
        #expect(try server.readToEnd().isEmpty && server.tls?.hasReceivedCloseNotify == true)
        try #require(server.hasInput(withinMilliseconds: 20_000))
        // After a FIN, the first write would still succeed.
        #expect(throws: TestSocket.TransferError.reset) { try server.sendRaw([0]) }
    }

    @Test(arguments: EngineHarness.engines)
    func tunnelsUpgradedConnectionsInBothDirections(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let backend = try TestBackend(tls: try pki.server()) { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly")
            while true { try socket.send(try socket.readBytes(count: 4)) }
        }
        let gateway = try TLSSetup(pki).gateway([backend.address], engine)
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        #expect(try client.readMessage(hasBody: false).status == 101)
        #expect(try client.readBytes(count: 5) == Array("early".utf8))
        for text in ["ping", "pong", "\r\n\r\n"] {
            try client.send(text)
            #expect(try client.readBytes(count: 4) == Array(text.utf8))
        }
        client.shutdownWrite()
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    /// These connections are never pooled, but they still resume TLS sessions.
    @Test(arguments: EngineHarness.engines)
    func sendsProxyHeaderBeforeTheTLSHandshake(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let server = try pki.server()
        let backend = try TestBackend { socket, backend in
            let header = String(decoding: try socket.readBytes(through: "\r\n"), as: UTF8.self)
            let tls = try TLSTestPeer(serving: server)
            try socket.startTLS(tls)
            backend.record(try socket.readMessage())
            let text = "\(header.hasPrefix("PROXY TCP4 127.0.0.1 ")) \(tls.isResumed)"
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)")
            _ = try socket.readToEnd()
        }
        let setup = try TLSSetup(pki)
        var configuration = setup.configuration([backend.address])
        configuration.upstreams[0].proxyProtocol = .v1
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.workers = 1
        options.engine = engine
        let gateway = try TestGateway(configuration, options: options, securities: setup.securities)
        let client = try gateway.connect()
        #expect(try client.get().text == "true false")
        #expect(try client.get().text == "true true")
    }

    @Test(arguments: EngineHarness.engines)
    func presentsClientCertificateToBackend(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        try pki.issue("client", for: [])
        let server = try pki.server {
            $0.clientCertificates = .init(authority: pki.authorityFile, mode: .required)
        }
        let backend = try TestBackend(named: "one", tls: server)
        let gateway = try TLSSetup(pki, { $0.certificate = pki.pair("client") })
            .gateway([backend.address], engine)
        #expect(try gateway.connect().get().text == "one")
        #expect(backend.subjects == ["CN=test node 1"])
        // Without a client certificate the backend rejects the node. In TLS 1.3 the node learns this only after its
        // side of the handshake has completed.
        let bare = try TLSSetup(pki).gateway([backend.address], engine)
        #expect(try bare.connect().get().status >= 500)
        let reason = "it refuses this node's certificate: unknown"
        #expect(bare.wait { "\(bare.avoidance(backend.address)?.description ?? "")".contains(reason) })
    }

    /// A close-delimited response must end with the backend's close_notify, because anyone on the path can forge a FIN.
    @Test(arguments: EngineHarness.engines)
    func bodyWithoutCloseNotifyIsTreatedAsTruncated(engine: IOEngineKind) throws {
        let pki = try TestPKI([Self.name])
        let backend = try TestBackend(tls: try pki.server()) { socket, _ in
            let request = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\n\r\nhalf")
            if request.startLine.contains("/whole") {
                socket.shutdownWrite()
            } else {
                socket.shutdownWriteWithoutCloseNotify()
            }
            _ = try? socket.readToEnd()
        }
        let gateway = try TLSSetup(pki).gateway([backend.address], engine)
        let complete = try gateway.connect()
        #expect(try complete.get("/whole").text == "half")
        let truncated = try gateway.connect()
        #expect(throws: (any Error).self) { try truncated.get("/cut") }
        #expect(gateway.wait { gateway.pool.statistics.truncatedResponses == 1 })
        #expect(gateway.pool.statistics.responses[1] == 2)
    }

    // Certificate verification.

    @Test(arguments: EngineHarness.engines, BadTLSBackend.allCases)
    func failsOverAfterFailedBackendHandshake(engine: IOEngineKind, badBackend: BadTLSBackend) throws {
        let pki = try TestPKI([Self.name])
        let good = try TestBackend(named: "good", tls: try pki.server())
        let bad = try badBackend.backend(pki, for: Self.name)
        let gateway = try TLSSetup(pki).gateway(
            [bad.address, good.address], engine, connect: badBackend == .silent ? .milliseconds(300) : .seconds(10))
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "good") }
        #expect(bad.requests.isEmpty)
        #expect(gateway.pool.statistics.failedBackendHandshakes >= 1)
        let description = gateway.avoidance(bad.address)?.description ?? "it is not avoided"
        #expect(description.contains(badBackend.expectedReason), "\(description)")
    }

    @Test func acceptsAnyCertificateWhenVerificationIsOff() throws {
        let pki = try TestPKI([Self.name])
        try pki.issueSelfSigned("server", for: "other.test")
        let backend = try TestBackend(named: "any", tls: try pki.server())
        let setup = try TLSSetup(TLSClientSettings(verification: .off))
        let gateway = try setup.gateway([backend.address], .epoll)
        #expect(try gateway.connect().get().text == "any")
    }

    @Test(arguments: [nil, "other.test"]) func chainVerificationAcceptsAnyNameButNoOtherCA(name: String?) throws {
        let (pki, foreign) = (try TestPKI([Self.name]), try TestPKI([Self.name]))
        try pki.issue("server", for: [Self.name], hasAddress: false)
        let setup = try TLSSetup(pki) { settings in
            settings.serverName = name
            settings.verification = .chain
        }
        for (issuer, isServed) in [(pki, true), (foreign, false)] {
            let backend = try TestBackend(named: "one", tls: try issuer.server())
            let gateway = try setup.gateway([backend.address], .epoll)
            #expect((try gateway.connect().get().status == 200) == isServed)
            #expect(backend.requests.isEmpty != isServed)
        }
    }

    /// Without a server name, the certificate must contain the backend's IP address.
    @Test func verifiesIPAddressWhenNoServerNameIsSet() throws {
        let pki = try TestPKI([Self.name])
        let backend = try TestBackend(named: "one", tls: try pki.server())
        let gateway = try TLSSetup(pki, { $0.serverName = nil }).gateway([backend.address], .epoll)
        #expect(try gateway.connect().get().text == "one")
        let bare = try TestPKI([Self.name])
        try bare.issue("server", for: [Self.name], hasAddress: false)
        let other = try TestBackend(named: "other", tls: try bare.server())
        let second = try TLSSetup(bare, { $0.serverName = nil }).gateway([other.address], .epoll)
        #expect(try second.connect().get().status >= 500)
        let description = second.avoidance(other.address)?.description ?? ""
        #expect(description.contains("not for its address, but for api.test; set tls.serverName"), "\(description)")
    }

    /// Unusable certificate files must never cause a fallback to plain text.
    @Test func sendsNothingWhenCertificateFilesAreUnusable() throws {
        let backend = try TestBackend(named: "plain")
        let settings = TLSClientSettings(authority: "/nowhere/ca.crt")
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].tls = settings
        configuration.upstreams[0].health = .standard
        for securities in [UpstreamTLSClientTable.none, UpstreamTLSClientTable([settings: .unusable("no such file")])] {
            let gateway = try TestGateway(configuration, securities: securities)
            #expect(try gateway.connect().get().status == 503)
        }
        #expect(backend.connectionCount == 0)
        #expect(configuration.certificateDiagnostics().problems.count == 1)
        #expect(configuration.certificateDiagnostics().problems[0].hasPrefix("upstreams[0].tls: "))
        #expect(configuration.certificateDiagnostics().problems[0].contains("/nowhere/ca.crt"))
    }
}
