import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// TLS on listeners: certificate selection by SNI, rejected handshakes, redirects, and the headers that backends
/// receive.
@Suite struct ListenerTLSFlowTests {
    /// Returns a gateway with one backend and the TLS settings as modified by `change`.
    private func gateway(
        _ pki: TestPKI, _ engine: IOEngineKind, backend: TestBackend,
        _ change: (inout TLSServerSettings) -> Void = { _ in }
    ) throws -> TestGateway {
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.engine = engine
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address]), options: options, pki: pki)
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(try pki.settings(change), port: 0)
        gateway.pool.setSettings(settingsMap)
        return gateway
    }

    private func connect(_ gateway: TestGateway, _ client: TLSClientContext) throws -> TestSocket {
        let socket = try TestSocket(to: gateway.address)
        try socket.startTLS(TLSTestPeer(client))
        return socket
    }

    private func handshakeError(_ gateway: TestGateway, _ client: TLSClientContext) -> InboundTLSFailure? {
        do {
            let socket = try connect(gateway, client)
            // In TLS 1.3 the client completes its handshake before the server has verified the client certificate.
            _ = try socket.get()
            return nil
        } catch TLSTestPeer.PeerError.handshake(let error) { return error } catch { return .alert }
    }

    @Test(arguments: EngineHarness.engines)
    func selectsCertificateBySNI(engine: IOEngineKind) throws {
        let pki = try TestPKI(["first.test"])
        try pki.issue("second", for: ["second.test", "*.wild.test"])
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(
            pki, engine, backend: backend, { $0.certificates.append(pki.pair("second")) })
        for name in ["first.test", "second.test", "SECOND.test", "a.wild.test"] {
            #expect(try connect(gateway, pki.client(name)).get().text == "one", "\(name)")
        }
        // The listener falls back to its first certificate, which does not match these names.
        for name in ["other.test", "a.b.wild.test", "wild.test"] {
            #expect(handshakeError(gateway, try pki.client(name)) == .clientCertificate, "\(name)")
        }
        #expect(try connect(gateway, pki.client()).get().text == "one")
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.alert] == 3 })
        #expect(gateway.pool.statistics.handshakes == 5)
        gateway.pool.setSettings(try makeSettings(pki) { $0.unknownName = .refuse })
        #expect(gateway.wait { self.handshakeError(gateway, try! pki.client("other.test")) == .alert })
        #expect(handshakeError(gateway, try pki.client()) == .alert)
        #expect(try connect(gateway, pki.client("first.test")).get().text == "one")
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.unknownServerName, default: 0] >= 2 })
    }

    @Test func servesACMECertificatesAsTheyArrive() throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, .epoll, backend: backend)
        let table = ACMECertificateTable()
        func add(_ names: String...) throws {
            table.setCertificate(try ServerCertificate(pki.issue("acme", for: names)), of: names[0])
        }
        func served() throws -> [String] {
            try ["a.test", "x.w.test", "w.test", "other.test", "test"].filter {
                handshakeError(gateway, try pki.client($0)) == nil
            }
        }
        let server = try TLSServerContext(
            TLSServerSettings(certificates: []), [], clientCAs: nil, name: "web", ticketKeys: pki.tickets,
            acme: ListenerACMECertificates(table, names: ["a.test", "*.w.test", "w.test", "x.b.test"]))
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(ListenerSettings(tlsServer: server), port: 0)
        gateway.pool.setSettings(settingsMap)
        #expect(gateway.wait { (try? served()) == [] })
        try add("a.test")
        try add("other.test")
        #expect(try served() == ["a.test"], "the other name belongs to another listener")
        #expect(try connect(gateway, pki.client()).get().text == "one", "the first name is the default")
        try add("x.w.test")
        #expect(try served() == ["a.test", "x.w.test"], "a host keeps its certificate until its wildcard has one")
        try add("*.w.test", "w.test")
        for name in ["a.test", "x.w.test"] { table.setCertificate(nil, of: name) }
        #expect(try served() == ["x.w.test", "w.test"])
        try add("*.b.test")
        #expect(handshakeError(gateway, try pki.client("x.b.test")) == nil, "the former wildcard serves a new host")
        #expect(handshakeError(gateway, try pki.client("y.b.test")) != nil)
    }

    /// Only the certificate from ACME has a CA that the client trusts.
    @Test(arguments: [(10, false), (1, true)])
    func acmeReplacesAListedCertificateOnItsLastDay(days: Int, isReplaced: Bool) throws {
        let (pki, otherPKI, table) = (try TestPKI(), try TestPKI(), ACMECertificateTable())
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, .epoll, backend: backend)
        for name in ["a.test", "b.test"] {
            table.setCertificate(try ServerCertificate(pki.issue("acme", for: [name])), of: name)
        }
        let listed = try ServerCertificate(otherPKI.issue("listed", for: ["a.test"], days: days))
        let server = try TLSServerContext(
            TLSServerSettings(certificates: []), [listed], clientCAs: nil, name: "web", ticketKeys: pki.tickets,
            acme: ListenerACMECertificates(table, names: ["a.test", "b.test"]))
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(ListenerSettings(tlsServer: server), port: 0)
        gateway.pool.setSettings(settingsMap)
        let unlisted = try pki.client("b.test")
        #expect(gateway.wait { handshakeError(gateway, unlisted) == nil })
        #expect((handshakeError(gateway, try pki.client("a.test")) == nil) == isReplaced)
    }

    private func makeSettings(
        _ pki: TestPKI, _ change: (inout TLSServerSettings) -> Void
    ) throws -> ListenerSettingsMap {
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(try pki.settings(change), port: 0)
        return settingsMap
    }

    @Test(arguments: EngineHarness.engines)
    func acmeChallengeConnectionServesNoRequests(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend: backend)
        let settings = TLSServerSettings(
            certificates: [pki.pair("server")],
            clientCertificates: .init(authority: pki.authorityFile, mode: .required))
        let table = ACMECertificateTable()
        table.setChallenge(try ACMEChallengeCertificate(name: "test", keyAuthorization: "a.b"), of: "test")
        let server = try TLSServerContext(
            settings, [ServerCertificate(pki.pair("server"))], clientCAs: ClientCABundle(pki.authorityFile),
            name: "web", ticketKeys: pki.tickets, acme: ListenerACMECertificates(table, names: ["test"]))
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(ListenerSettings(tlsServer: server), port: 0)
        gateway.pool.setSettings(settingsMap)
        let client = try TLSClientContext(TLSClientSettings(serverName: "test", verification: .off))
        func connectForChallenge() throws -> TestSocket {
            let connection = try TestSocket(to: gateway.address)
            try connection.startTLS(TLSTestPeer(client, offering: .acmeChallenge))
            return connection
        }
        #expect(gateway.wait { (try? connectForChallenge()) != nil })
        let connection = try connectForChallenge()
        #expect(throws: (any Error).self) { try connection.get() }
        #expect(backend.requests.isEmpty)
    }

    @Test(arguments: EngineHarness.engines)
    func verifiesClientCertificates(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        try pki.issue("client", for: [])
        let otherPKI = try TestPKI()
        try otherPKI.issue("client", for: [])
        let backend = try TestBackend(named: "one")
        let authority = pki.authorityFile
        let gateway = try gateway(
            pki, engine, backend: backend,
            { $0.clientCertificates = .init(authority: authority, mode: .required) })
        let authenticated = try pki.client(certificate: "client")
        let forged = "X-Client-Certificate-Subject: CN=admin\r\n"
        #expect(try connect(gateway, authenticated).get(fields: forged).status == 200)
        #expect(backend.requests.last?.all("X-Client-Certificate-Subject") == ["CN=test node 1"])
        #expect(handshakeError(gateway, try pki.client()) != nil)
        let unknown = try TLSClientContext(
            TLSClientSettings(authority: pki.authorityFile, certificate: otherPKI.pair("client")))
        #expect(handshakeError(gateway, unknown) != nil)
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.clientCertificate] == 2 })
        gateway.pool.setSettings(
            try makeSettings(pki) { $0.clientCertificates = .init(authority: authority, mode: .optional) })
        #expect(gateway.wait { self.handshakeError(gateway, try! pki.client()) == nil })
        #expect(try connect(gateway, pki.client()).get(fields: forged).status == 200)
        #expect(backend.requests.last?.all("X-Client-Certificate-Subject") == [])
    }

    @Test(arguments: EngineHarness.engines)
    func rejectsPlainHTTPAndMalformedRecords(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend: backend)
        let plain = try TestSocket(to: gateway.address).get()
        #expect(plain.status == 400)
        #expect(plain.text.contains("use https:// instead of http://"))
        // The inputs are: not a record, a handshake record with garbage, an oversized record, and (below) a truncated
        // record.
        let broken: [[UInt8]] = [
            [0], [22, 3, 1, 0, 4, 9, 9, 9, 9], [22, 3, 1, 0xff, 0xff] + [UInt8](repeating: 1, count: 70_000),
        ]
        for bytes in broken {
            let socket = try TestSocket(to: gateway.address)
            try? socket.send(bytes)
            _ = try? socket.readToEnd()
        }
        let truncated = try TestSocket(to: gateway.address)
        try truncated.send([22, 3, 1, 2, 0, 1])
        truncated.shutdownWrite()
        _ = try? truncated.readToEnd()
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.aborted] == 1 })
        #expect(gateway.pool.statistics.failedHandshakes[.plainHTTP] == 1)
        let others = gateway.pool.statistics.failedHandshakes.filter { ![.aborted, .plainHTTP].contains($0.key) }
        #expect(others.values.reduce(0, +) == 3)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(try connect(gateway, pki.client()).get().text == "one")
    }

    @Test(arguments: EngineHarness.engines)
    func incompleteHandshakeTimesOut(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        var clients = ClientPolicy.standard
        clients.timeouts.requestHead = .milliseconds(200)
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.engine = engine
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address], clients: clients), options: options, pki: pki)
        let slow = try TestSocket(to: gateway.address)
        try slow.send([22, 3, 1, 2, 0, 1])
        _ = try? slow.readToEnd()
        #expect(gateway.wait { gateway.pool.statistics.failedHandshakes[.timeout] == 1 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
    }

    /// Bytes may arrive one at a time, and record boundaries may fall anywhere.
    @Test(arguments: EngineHarness.engines)
    func requestsMaySpanOrShareRecords(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend: backend)
        let socket = try TestSocket(to: gateway.address)
        let tls = try TLSTestPeer(pki.client())
        try socket.startTLS(tls)
        let request = try tls.encrypt(Array("GET / HTTP/1.1\r\nHost: te".utf8)) + tls.encrypt(Array("st\r\n\r\n".utf8))
        for byte in request { try socket.sendRaw([byte]) }
        #expect(try socket.readMessage().text == "one")
        // Several requests in one record.
        try socket.send(TestSocket.get + TestSocket.get + TestSocket.get)
        for _ in 0..<3 { #expect(try socket.readMessage().text == "one") }
        socket.shutdownWrite()
        #expect(try socket.readToEnd() == [])
        #expect(tls.hasReceivedCloseNotify)
    }

    @Test(arguments: EngineHarness.engines)
    func plainListenerRedirectsToHTTPS(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend: backend)
        var settingsMap = ListenerSettingsMap()
        settingsMap.set(
            ListenerSettings(tlsServer: try pki.server(), addedFields: "Strict-Transport-Security: max-age=60\r\n"),
            port: 0)
        let plainAddress = SocketAddress("127.0.0.2:0")!
        settingsMap.set(ListenerSettings(redirectPort: 8443), at: plainAddress)
        gateway.pool.setSettings(settingsMap)
        let (_, address) = try gateway.pool.addListener(plainAddress)
        let client = try TestSocket(to: address)
        let response = try client.get("/a/./b?c=d")
        #expect(response.status == 308)
        #expect(response["Location"] == "https://test:8443/a/b?c=d")
        try client.send("POST /p HTTP/1.1\r\nHost: shop.test:80\r\nContent-Length: 3\r\n\r\nabc")
        #expect(try client.readMessage()["Location"] == "https://shop.test:8443/p")
        let secured = try connect(gateway, pki.client())
        #expect(gateway.wait { (try? secured.get()["Strict-Transport-Security"]) == "max-age=60" })
        #expect(try secured.get("/\u{0}").status == 400)
        #expect(backend.requests.allSatisfy { $0.startLine.hasPrefix("GET / ") })
    }

    @Test(arguments: EngineHarness.engines)
    func ticketsResumeOnEveryNodeThatHasTheKey(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let one = try gateway(pki, engine, backend: backend)
        let other = try gateway(pki, engine, backend: backend)
        let client = try pki.client()
        let first = try TLSTestPeer(client)
        let socket = try TestSocket(to: one.address)
        try socket.startTLS(first)
        #expect(try socket.get().text == "one")
        let session = try #require(first.session)
        let second = try TLSTestPeer(client, resuming: session)
        let again = try TestSocket(to: other.address)
        try again.startTLS(second)
        #expect(try again.get().text == "one")
        #expect(second.isResumed)
        #expect(other.pool.statistics.resumedHandshakes == 1)
        // In TLS 1.3 each connection receives a new ticket.
        #expect(second.session != nil)
        one.pool.setSettings(try makeSettings(pki) { $0.issuesTickets = false })
        #expect(
            one.wait {
                guard let tls = try? TLSTestPeer(client), let socket = try? TestSocket(to: one.address),
                    (try? socket.startTLS(tls)) != nil, (try? socket.get()) != nil
                else { return false }
                return tls.session == nil
            })
        one.pool.setSettings(try makeSettings(pki) { _ in })
        // A ticket no longer resumes once its key has been removed.
        let replacementKey = SessionTicketKey.random()
        pki.tickets.set([replacementKey])
        let third = try TLSTestPeer(client, resuming: session)
        try TestSocket(to: one.address).startTLS(third)
        #expect(!third.isResumed)
    }

    @Test func renewalServesNewCertificateAndKeepsConnections() throws {
        let pki = try TestPKI(["first.test"])
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, .epoll, backend: backend)
        let old = try connect(gateway, pki.client("first.test"))
        #expect(try old.get().text == "one")
        try pki.issue("server", for: ["renewed.test"])
        gateway.pool.setSettings(try makeSettings(pki) { _ in })
        #expect(gateway.wait { self.handshakeError(gateway, try! pki.client("renewed.test")) == nil })
        #expect(try old.get().text == "one")
    }
}
