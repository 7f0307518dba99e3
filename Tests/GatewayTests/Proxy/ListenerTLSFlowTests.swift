import Gateway
import Posix
import TLS
import Testing

/// TLS on listeners: certificate selection by SNI, rejected handshakes, redirects, and the headers that backends
/// receive.
@Suite struct ListenerTLSFlowTests {
    /// Returns a gateway with one backend and the TLS settings as modified by `change`.
    private func gateway(
        _ secrets: TestPKI, _ engine: EngineKind, backend: TestBackend,
        _ change: (inout TLSServerSettings) -> Void = { _ in }
    ) throws -> TestGateway {
        var options = ProxyOptions(limits: TestGateway.limits)
        options.engine = engine
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address]), options: options, secrets: secrets)
        var plan = ListenerSettingsMap()
        plan.set(try secrets.settings(change), port: 0)
        gateway.pool.setSettings(plan)
        return gateway
    }

    private func wire(_ gateway: TestGateway, _ client: TLSClientContext) throws -> TestSocket {
        let wire = try TestSocket(to: gateway.address)
        try wire.secure(TLSTestPeer(client))
        return wire
    }

    private func fault(_ gateway: TestGateway, _ client: TLSClientContext) -> InboundTLSFailure? {
        do {
            let wire = try wire(gateway, client)
            // In TLS 1.3 the client completes its handshake before the server has verified the client certificate.
            _ = try wire.get()
            return nil
        } catch TLSTestPeer.PeerError.handshake(let fault) { return fault } catch { return .alert }
    }

    @Test(arguments: EngineHarness.engines)
    func certificateIsChosenByTheName(engine: EngineKind) throws {
        let secrets = try TestPKI(["first.test"])
        try secrets.issue("second", for: ["second.test", "*.wild.test"])
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(
            secrets, engine, backend: backend, { $0.certificates.append(secrets.pair("second")) })
        for name in ["first.test", "second.test", "SECOND.test", "a.wild.test"] {
            #expect(try wire(gateway, secrets.client(name)).get().text == "one", "\(name)")
        }
        // The listener falls back to its first certificate, which does not match these names.
        for name in ["other.test", "a.b.wild.test", "wild.test"] {
            #expect(fault(gateway, try secrets.client(name)) == .clientCertificate, "\(name)")
        }
        #expect(try wire(gateway, secrets.client()).get().text == "one")
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.alert] == 3 })
        #expect(gateway.pool.statistics.handshakes == 5)
        gateway.pool.setSettings(try plan(secrets) { $0.unknownName = .refuse })
        #expect(gateway.wait { self.fault(gateway, try! secrets.client("other.test")) == .alert })
        #expect(fault(gateway, try secrets.client()) == .alert)
        #expect(try wire(gateway, secrets.client("first.test")).get().text == "one")
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.unknownServerName, default: 0] >= 2 })
    }

    private func plan(
        _ secrets: TestPKI, _ change: (inout TLSServerSettings) -> Void
    ) throws -> ListenerSettingsMap {
        var plan = ListenerSettingsMap()
        plan.set(try secrets.settings(change), port: 0)
        return plan
    }

    @Test(arguments: EngineHarness.engines)
    func whoAsksForTheChallengeGetsNothingElse(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(secrets, engine, backend: backend)
        let settings = TLSServerSettings(
            certificates: [secrets.pair("server")],
            clientCertificates: .init(authority: secrets.authorityFile, mode: .required))
        let server = try TLSServerContext(
            settings, [ServerCertificate(secrets.pair("server"))], clients: ClientCABundle(secrets.authorityFile),
            name: "web", tickets: secrets.tickets, challenge: ACMEChallengeCertificate(name: "test", authorization: "a.b"))
        var plan = ListenerSettingsMap()
        plan.set(ListenerSettings(server: server), port: 0)
        gateway.pool.setSettings(plan)
        let client = try TLSClientContext(TLSClientSettings(serverName: "test", isVerified: false))
        func challenged() throws -> TestSocket {
            let connection = try TestSocket(to: gateway.address)
            try connection.secure(TLSTestPeer(client, offering: .challenge))
            return connection
        }
        #expect(gateway.wait { (try? challenged()) != nil })
        let connection = try challenged()
        #expect(throws: (any Error).self) { try connection.get() }
        #expect(backend.requests.isEmpty)
    }

    @Test(arguments: EngineHarness.engines)
    func clientsShowCertificates(engine: EngineKind) throws {
        let secrets = try TestPKI()
        try secrets.issue("client", for: [])
        let stranger = try TestPKI()
        try stranger.issue("client", for: [])
        let backend = try TestBackend(named: "one")
        let authority = secrets.authorityFile
        let gateway = try gateway(
            secrets, engine, backend: backend,
            { $0.clientCertificates = .init(authority: authority, mode: .required) })
        let certified = try secrets.client(certificate: "client")
        let forged = "X-Client-Certificate-Subject: CN=admin\r\n"
        #expect(try wire(gateway, certified).get(fields: forged).status == 200)
        #expect(backend.requests.last?.all("X-Client-Certificate-Subject") == ["CN=test node 1"])
        #expect(fault(gateway, try secrets.client()) != nil)
        let unknown = try TLSClientContext(
            TLSClientSettings(authority: secrets.authorityFile, certificate: stranger.pair("client")))
        #expect(fault(gateway, unknown) != nil)
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.clientCertificate] == 2 })
        gateway.pool.setSettings(
            try plan(secrets) { $0.clientCertificates = .init(authority: authority, mode: .optional) })
        #expect(gateway.wait { self.fault(gateway, try! secrets.client()) == nil })
        #expect(try wire(gateway, secrets.client()).get(fields: forged).status == 200)
        #expect(backend.requests.last?.all("X-Client-Certificate-Subject") == [])
    }

    @Test(arguments: EngineHarness.engines)
    func whatIsNoTLSIsToldSoOrClosed(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(secrets, engine, backend: backend)
        let plain = try TestSocket(to: gateway.address).get()
        #expect(plain.status == 400)
        #expect(plain.text.contains("use https:// instead of http://"))
        // The inputs are: not a record, a handshake record with garbage, an oversized record, and (below) a truncated
        // record.
        let broken: [[UInt8]] = [
            [0], [22, 3, 1, 0, 4, 9, 9, 9, 9], [22, 3, 1, 0xff, 0xff] + [UInt8](repeating: 1, count: 70_000),
        ]
        for bytes in broken {
            let wire = try TestSocket(to: gateway.address)
            try? wire.send(bytes)
            _ = try? wire.rest()
        }
        let cut = try TestSocket(to: gateway.address)
        try cut.send([22, 3, 1, 2, 0, 1])
        cut.finish()
        _ = try? cut.rest()
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.aborted] == 1 })
        #expect(gateway.pool.statistics.failedHandshakes[.plainHTTP] == 1)
        let others = gateway.pool.statistics.failedHandshakes.filter { ![.aborted, .plainHTTP].contains($0.key) }
        #expect(others.values.reduce(0, +) == 3)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(try wire(gateway, secrets.client()).get().text == "one")
    }

    @Test(arguments: EngineHarness.engines)
    func handshakeHasToEnd(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        var clients = ClientPolicy.standard
        clients.timeouts.requestHead = .milliseconds(200)
        var options = ProxyOptions(limits: TestGateway.limits)
        options.engine = engine
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address], clients: clients), options: options, secrets: secrets)
        let slow = try TestSocket(to: gateway.address)
        try slow.send([22, 3, 1, 2, 0, 1])
        _ = try? slow.rest()
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.timeout] == 1 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
    }

    /// Bytes may arrive one at a time, and record boundaries may fall anywhere.
    @Test(arguments: EngineHarness.engines)
    func requestsComeInPieces(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(secrets, engine, backend: backend)
        let wire = try TestSocket(to: gateway.address)
        let end = try TLSTestPeer(secrets.client())
        try wire.secure(end)
        let request = try end.encrypt(Array("GET / HTTP/1.1\r\nHost: te".utf8)) + end.encrypt(Array("st\r\n\r\n".utf8))
        for byte in request { try wire.sendRaw([byte]) }
        #expect(try wire.message().text == "one")
        // Several requests in one record.
        try wire.send(TestSocket.get + TestSocket.get + TestSocket.get)
        for _ in 0..<3 { #expect(try wire.message().text == "one") }
        wire.finish()
        #expect(try wire.rest() == [])
        #expect(end.hasEnded)
    }

    @Test(arguments: EngineHarness.engines)
    func plainListenerSendsToTheSecuredOne(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(secrets, engine, backend: backend)
        var plan = ListenerSettingsMap()
        plan.set(
            ListenerSettings(server: try secrets.server(), addedFields: "Strict-Transport-Security: max-age=60\r\n"),
            port: 0)
        let own = SocketAddress("127.0.0.2:0")!
        plan.set(ListenerSettings(redirectPort: 8443), at: own)
        gateway.pool.setSettings(plan)
        let (_, address) = try gateway.pool.addListener(own)
        let client = try TestSocket(to: address)
        let answer = try client.get("/a/./b?c=d")
        #expect(answer.status == 308)
        #expect(answer["Location"] == "https://test:8443/a/b?c=d")
        try client.send("POST /p HTTP/1.1\r\nHost: shop.test:80\r\nContent-Length: 3\r\n\r\nabc")
        #expect(try client.message()["Location"] == "https://shop.test:8443/p")
        let secured = try wire(gateway, secrets.client())
        #expect(gateway.wait { (try? secured.get()["Strict-Transport-Security"]) == "max-age=60" })
        #expect(try secured.get("/\u{0}").status == 400)
        #expect(backend.requests.allSatisfy { $0.startLine.hasPrefix("GET / ") })
    }

    @Test(arguments: EngineHarness.engines)
    func ticketsAreGoodAtEveryNodeThatHasTheKey(engine: EngineKind) throws {
        let secrets = try TestPKI()
        let backend = try TestBackend(named: "one")
        let one = try gateway(secrets, engine, backend: backend)
        let other = try gateway(secrets, engine, backend: backend)
        let client = try secrets.client()
        let first = try TLSTestPeer(client)
        let wire = try TestSocket(to: one.address)
        try wire.secure(first)
        #expect(try wire.get().text == "one")
        let session = try #require(first.session)
        let second = try TLSTestPeer(client, resuming: session)
        let again = try TestSocket(to: other.address)
        try again.secure(second)
        #expect(try again.get().text == "one")
        #expect(second.isResumed)
        #expect(other.pool.statistics.resumedHandshakes == 1)
        // In TLS 1.3 each connection receives a new ticket.
        #expect(second.session != nil)
        one.pool.setSettings(try plan(secrets) { $0.givesTickets = false })
        #expect(
            one.wait {
                guard let end = try? TLSTestPeer(client), let wire = try? TestSocket(to: one.address),
                    (try? wire.secure(end)) != nil, (try? wire.get()) != nil
                else { return false }
                return end.session == nil
            })
        one.pool.setSettings(try plan(secrets) { _ in })
        // A ticket no longer resumes once its key has been removed.
        let held = SessionTicketKey.random()
        secrets.tickets.set([held])
        let third = try TLSTestPeer(client, resuming: session)
        try TestSocket(to: one.address).secure(third)
        #expect(!third.isResumed)
    }

    @Test func newCertificatesAreShownAndOldConnectionsStay() throws {
        let secrets = try TestPKI(["first.test"])
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(secrets, .epoll, backend: backend)
        let old = try wire(gateway, secrets.client("first.test"))
        #expect(try old.get().text == "one")
        try secrets.issue("server", for: ["renewed.test"])
        gateway.pool.setSettings(try plan(secrets) { _ in })
        #expect(gateway.wait { self.fault(gateway, try! secrets.client("renewed.test")) == nil })
        #expect(try old.get().text == "one")
    }
}
