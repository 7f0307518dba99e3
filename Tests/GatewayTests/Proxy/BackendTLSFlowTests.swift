import Gateway
import Glibc
import Posix
import TLS
import Testing

/// TLS to backends: data transfer, session resumption and certificate verification.
@Suite struct BackendTLSFlowTests {
    private static let name = "api.test"

    /// Builds gateways that connect to their backends with the given TLS settings.
    private struct TLSSetup {
        let settings: TLSClientSettings
        let securities: BackendSecurityTable

        init(_ settings: TLSClientSettings) throws {
            self.settings = settings
            securities = BackendSecurityTable([settings: .tls(try TLSClientContext(settings))])
        }

        /// Trusts the CA of `pki` and expects the test's server name.
        init(_ secrets: TestPKI, _ change: (inout TLSClientSettings) -> Void = { _ in }) throws {
            var settings = TLSClientSettings(
                authority: secrets.authorityFile, serverName: BackendTLSFlowTests.name)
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
            _ backends: [SocketAddress], _ engine: EngineKind, connect: Nanoseconds = .seconds(10)
        ) throws -> TestGateway {
            var options = ProxyOptions(limits: TestGateway.limits)
            options.workers = 1
            options.engine = engine
            return try TestGateway(
                configuration(backends, connect: connect), options: options, securities: securities)
        }
    }

    private static func echo(_ secrets: TestPKI) throws -> TestBackend {
        try TestBackend(
            secured: try secrets.server(),
            answering: { request in
                "HTTP/1.1 200 OK\r\nContent-Length: \(request.body.count)\r\n\r\n\(request.text)"
            })
    }

    @Test(arguments: EngineHarness.engines)
    func bodiesOfAllSizesPassBothWays(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        let backend = try Self.echo(secrets)
        let gateway = try TLSSetup(secrets).gateway([backend.address], engine)
        let client = try gateway.connect()
        for size in [0, 1, 16_384, 70_000, 300_000, 1_500_000] {
            let body = String(repeating: "x", count: size)
            try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: \(size)\r\n\r\n\(body)")
            let answer = try client.message()
            #expect(answer.status == 200 && answer.body.count == size, "\(size)")
            try client.send(
                "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n"
                    + (size == 0 ? "" : "\(String(size, radix: 16))\r\n\(body)\r\n") + "0\r\n\r\n")
            #expect(try client.message().body.count == size, "\(size) in a chunk")
        }
        // A single TLS connection served all requests.
        #expect(backend.connectionCount == 1)
        #expect(gateway.pool.statistics.backendHandshakes == 1)
        #expect(gateway.pool.statistics.failedBackendHandshakes == 0)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    /// The backend closes each connection, so every request needs a new one.
    @Test(arguments: EngineHarness.engines)
    func secondConnectionResumesTheSession(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(secured: try secrets.server()) { wire, backend in
            backend.record(try wire.message())
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
            wire.finish()
            _ = try wire.rest()
        }
        let gateway = try TLSSetup(secrets).gateway([backend.address], engine)
        let client = try gateway.connect()
        for _ in 0..<4 { #expect(try client.get().text == "ok") }
        #expect(backend.connectionCount == 4)
        #expect(backend.resumedCount == 3)
        #expect(gateway.pool.statistics.backendHandshakes == 1)
        #expect(gateway.pool.statistics.resumedBackendHandshakes == 3)
        // Reloading the certificate files discards idle connections and cached sessions.
        let plan = try TLSSetup(secrets)
        gateway.publish(plan.configuration([backend.address]), securities: plan.securities)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().text == "ok")
        #expect(backend.resumedCount == 3)
    }

    @Test(arguments: EngineHarness.engines)
    func upgradedConnectionsPassBothWays(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(secured: try secrets.server()) { wire, _ in
            _ = try wire.message(hasBody: false)
            try wire.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly")
            while true { try wire.send(try wire.bytes(count: 4)) }
        }
        let gateway = try TLSSetup(secrets).gateway([backend.address], engine)
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        #expect(try client.message(hasBody: false).status == 101)
        #expect(try client.bytes(count: 5) == Array("early".utf8))
        for text in ["ping", "pong", "\r\n\r\n"] {
            try client.send(text)
            #expect(try client.bytes(count: 4) == Array(text.utf8))
        }
        client.finish()
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    /// These connections are never pooled, but they still resume TLS sessions.
    @Test(arguments: EngineHarness.engines)
    func introducedConnectionsAreSecuredBehindTheirHeader(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        let server = try secrets.server()
        let backend = try TestBackend { wire, backend in
            let header = String(decoding: try wire.bytes(through: "\r\n"), as: UTF8.self)
            let end = try TLSTestPeer(serving: server)
            try wire.secure(end)
            backend.record(try wire.message())
            let text = "\(header.hasPrefix("PROXY TCP4 127.0.0.1 ")) \(end.isResumed)"
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)")
            _ = try wire.rest()
        }
        let plan = try TLSSetup(secrets)
        var configuration = plan.configuration([backend.address])
        configuration.upstreams[0].proxyProtocol = .v1
        var options = ProxyOptions(limits: TestGateway.limits)
        options.workers = 1
        options.engine = engine
        let gateway = try TestGateway(configuration, options: options, securities: plan.securities)
        let client = try gateway.connect()
        #expect(try client.get().text == "true false")
        #expect(try client.get().text == "true true")
    }

    @Test(arguments: EngineHarness.engines)
    func backendsAskForThisNodesCertificate(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        try secrets.issue("client", for: [])
        let server = try secrets.server {
            $0.clientCertificates = .init(authority: secrets.authorityFile, mode: .required)
        }
        let backend = try TestBackend(named: "one", secured: server)
        let gateway = try TLSSetup(secrets, { $0.certificate = secrets.pair("client") })
            .gateway([backend.address], engine)
        #expect(try gateway.connect().get().text == "one")
        #expect(backend.subjects == ["CN=test node 1"])
        // Without a client certificate the backend rejects the node. In TLS 1.3 the node learns this only after its
        // side of the handshake has completed.
        let bare = try TLSSetup(secrets).gateway([backend.address], engine)
        #expect(try bare.connect().get().status >= 500)
        let reason = "it refuses this node's certificate: unknown"
        #expect(bare.wait { "\(bare.avoidance(backend.address)?.description ?? "")".contains(reason) })
    }

    /// A close-delimited response must end with the backend's close_notify, because anyone on the path can forge a FIN.
    @Test(arguments: EngineHarness.engines)
    func bodyThatIsCutOffIsNotPassedOffAsWhole(engine: EngineKind) throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(secured: try secrets.server()) { wire, _ in
            let request = try wire.message()
            try wire.send("HTTP/1.1 200 OK\r\n\r\nhalf")
            if request.startLine.contains("/whole") { wire.finish() } else { wire.finishPastTLS() }
            _ = try? wire.rest()
        }
        let gateway = try TLSSetup(secrets).gateway([backend.address], engine)
        let whole = try gateway.connect()
        #expect(try whole.get("/whole").text == "half")
        let cut = try gateway.connect()
        #expect(throws: (any Error).self) { try cut.get("/cut") }
        #expect(gateway.wait { gateway.pool.statistics.cutShort == 1 })
        #expect(gateway.pool.statistics.responses[1] == 2)
    }

    // Certificate verification.

    @Test(arguments: EngineHarness.engines, BadTLSBackend.allCases)
    func impostorIsRefusedAndTheNextOneServes(engine: EngineKind, impostor: BadTLSBackend) throws {
        let secrets = try TestPKI([Self.name])
        let good = try TestBackend(named: "good", secured: try secrets.server())
        let bad = try impostor.backend(secrets, for: Self.name)
        let gateway = try TLSSetup(secrets).gateway(
            [bad.address, good.address], engine, connect: impostor == .silent ? .milliseconds(300) : .seconds(10))
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "good") }
        #expect(bad.requests.isEmpty)
        #expect(gateway.pool.statistics.failedBackendHandshakes >= 1)
        let said = gateway.avoidance(bad.address)?.description ?? "it is not avoided"
        #expect(said.contains(impostor.reason), "\(said)")
    }

    @Test func unverifiedBackendIsTaken() throws {
        let secrets = try TestPKI([Self.name])
        try secrets.signItself("server", for: "other.test")
        let backend = try TestBackend(named: "any", secured: try secrets.server())
        let plan = try TLSSetup(TLSClientSettings(isVerified: false))
        let gateway = try plan.gateway([backend.address], .epoll)
        #expect(try gateway.connect().get().text == "any")
    }

    /// Without a server name, the certificate must contain the backend's IP address.
    @Test func addressIsVerifiedWhereThereIsNoName() throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(named: "one", secured: try secrets.server())
        let gateway = try TLSSetup(secrets, { $0.serverName = nil }).gateway([backend.address], .epoll)
        #expect(try gateway.connect().get().text == "one")
        let bare = try TestPKI([Self.name])
        try bare.issue("server", for: [Self.name], hasAddress: false)
        let other = try TestBackend(named: "other", secured: try bare.server())
        let second = try TLSSetup(bare, { $0.serverName = nil }).gateway([other.address], .epoll)
        #expect(try second.connect().get().status >= 500)
        let said = second.avoidance(other.address)?.description ?? ""
        #expect(said.contains("not for its address, but for api.test; set tls.serverName"), "\(said)")
    }

    /// Unusable certificate files must never cause a fallback to plain text.
    @Test func withoutUsableFilesNothingIsSent() throws {
        let backend = try TestBackend(named: "plain")
        let settings = TLSClientSettings(authority: "/nowhere/ca.crt")
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].tls = settings
        configuration.upstreams[0].health = .standard
        for securities in [BackendSecurityTable.none, BackendSecurityTable([settings: .unusable("no such file")])] {
            let gateway = try TestGateway(configuration, securities: securities)
            #expect(try gateway.connect().get().status == 503)
        }
        #expect(backend.connectionCount == 0)
        #expect(configuration.certificateFindings().problems.count == 1)
        #expect(configuration.certificateFindings().problems[0].hasPrefix("upstreams[0].tls: "))
        #expect(configuration.certificateFindings().problems[0].contains("/nowhere/ca.crt"))
    }
}
