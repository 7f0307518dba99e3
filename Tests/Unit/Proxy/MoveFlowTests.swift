import CLinux
import Glibc
import Model
import Posix
import Proxy
import Synchronization
import Testing
import VirtualIP

@testable import GatewayTestKit

/// What a move of the virtual address means for clients whose connections or requests cannot follow it.
@Suite struct MoveFlowTests {
    private static let upgrade = "GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
    private static let switching = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "
    private static let everythingIsOverdue = DepartureLimits(overdueSince: .distantFuture)

    private func gateway(
        _ backend: TestBackend, isSecure: Bool = true, lastRequest: Nanoseconds = .seconds(3600),
        publisher: ConnectionRebuildPublisher? = nil
    ) throws -> TestGateway {
        var options = DataPlaneOptions(limits: TestGateway.limits, timings: DataPlaneTimings(lastRequest: lastRequest))
        options.connectionPublisher = publisher
        return try TestGateway(
            TestGateway.configuration([backend.address]), options: options, pki: isSecure ? TestPKI() : nil)
    }

    @Test(arguments: [true, false])
    func idleConnectionIsAwaitedAndGetsALastResponse(isSecure: Bool) throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend, isSecure: isSecure)
        let client = try gateway.connect()
        #expect(try client.get()["Connection"] == nil)
        let departing = gateway.announceMove(migrates: isSecure)
        #expect(!departing.isDrained)
        let response = try client.get()
        #expect(response["Connection"] == "close" && response.text == "one")
        #expect(try client.readToEnd() == [])
        #expect(gateway.wait { departing.isDrained })
        #expect(try gateway.connect().get()["Connection"] == "close")
        gateway.pool.endDeparture()
        try gateway.poll { try gateway.connect().get()["Connection"] == nil }
    }

    private func drain(_ gateway: TestGateway, isFinal: Bool = false) -> DepartingConnections {
        let departing = DepartingConnections(
            draining: [gateway.address.ip], migrates: true, migratesTLS: false, isFinal: isFinal, onRelease: {}
        ) { [pool = gateway.pool] connections, _ in pool.adoptConnections(connections) }
        gateway.pool.setBackgroundDeparture(departing)
        return departing
    }

    @Test func ownerReleasesOneBatchAtATimeAndServesTheOthers() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend, isSecure: false)
        let clients = try (0..<DepartingConnections.batchSize + 5).map { _ in try gateway.connect() }
        for client in clients { #expect(try client.get().text == "one") }
        do {
            let departing = drain(gateway)
            #expect(gateway.wait { departing.isFull && departing.count == DepartingConnections.batchSize })
            #expect(gateway.wait { gateway.pool.statistics.clientConnections == 5 })
            #expect(departing.startNextBatch())
            gateway.pool.releaseBatch()
            #expect(gateway.wait { departing.count == clients.count })
            gateway.pool.setBackgroundDeparture(nil)
            gateway.pool.adoptConnections(departing.take().compactMap(MigratedConnection.init(owning:)))
        }
        for client in clients { #expect(try client.get().text == "one") }
    }

    @Test func ownerCutsAStreamOnlyWhenItsTimeIsUp() throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
            guard backend.waitForRelease() else { return }
            try socket.send("o")
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(try client.readMessage(hasBody: false).status == 200)
        let patient = drain(gateway)
        backend.release()
        #expect(try client.readBytes(count: 1) == Array("o".utf8))
        let final = drain(gateway, isFinal: true)
        #expect(try client.readToEnd() == [])
        #expect(patient.interruptedCount == 0 && final.interruptedCount == 1)
    }

    @Test func silentConnectionIsClosedBeforeAnybodyIsHeld() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend, lastRequest: .milliseconds(1))
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        let departing = gateway.announceMove()
        #expect(try client.readToEnd() == [])
        #expect(gateway.wait { departing.isDrained })
    }

    @Test func connectionBeforeItsHandshakeGetsItsFirstResponse() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend)
        let (client, witness) = (try TestSocket(to: gateway.address), try gateway.connect())
        #expect(try witness.get().text == "one")
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 2 })
        gateway.pool.depart(gateway.announceMove(), Self.everythingIsOverdue)
        #expect(try witness.readToEnd() == [])
        try client.startTLS(TLSTestPeer(try #require(gateway.pki).client()))
        let response = try client.get()
        #expect(response["Connection"] == "close" && response.text == "one")
    }

    @Test func responseThatPromisedKeepAliveIsFollowedByAnother() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                _ = try socket.readMessage()
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no")
                guard backend.waitForRelease() else { return }
                try socket.send("k")
            }
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(try client.readMessage(hasBody: false)["Connection"] == nil)
        _ = gateway.announceMove()
        backend.release()
        #expect(try client.readBytes(count: 2) == Array("ok".utf8))
        try client.send(TestSocket.get)
        #expect(try client.readMessage(hasBody: false)["Connection"] == "close")
        backend.release()
    }

    @Test(arguments: [true, false], [true, false])
    func overdueRequestIsEndedAndCounted(isSecure: Bool, hasResponseStarted: Bool) throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            if hasResponseStarted { try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n") }
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(backend, isSecure: isSecure)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        if hasResponseStarted { #expect(try client.readMessage(hasBody: false).status == 200) }
        let departing = gateway.announceMove()
        gateway.pool.depart(departing, Self.everythingIsOverdue)
        if !hasResponseStarted { #expect(try client.readMessage().status == 503) }
        #expect(try client.readToEnd() == [])
        #expect(departing.interruptedCount == 1 && departing.resetFlows.isEmpty)
        #expect(gateway.failures(backend.address) == 0)
    }

    @Test func aStartedResponseIsNotDroppedAsRebuildable() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            if backend.requests.count == 1 { try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n") }
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(backend, isSecure: false)
        let (started, waiting) = (try gateway.connect(), try gateway.connect())
        try started.send(TestSocket.get)
        #expect(try started.readMessage(hasBody: false).status == 200)
        // This byte carries the acknowledgement, which the kernel could otherwise delay.
        try started.send("G")
        try waiting.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 2 })
        let flows = try [started, waiting].map { TCPFlow(local: gateway.address, peer: try #require($0.localAddress)) }
        gateway.pool.drop(.rebuildable(gateway.address.ip, among: Set(flows)), waitingUntil: .distantFuture)
        let remaining = { SocketDiagnostics.knownFlows(to: [gateway.address.ip]).filter(flows.contains) }
        #expect(gateway.wait { remaining() == [flows[0]] })
        withExtendedLifetime((started, waiting)) {}
    }

    @Test func requestsToALostAddressAreNotBlamedOnTheirClients() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let log = try TestLog(.json)
        let gateway = try TestGateway([backend.address], options: log.options, acceptsHTTP2: true)
        let (client, multiplexed) = (try gateway.connect(), try HTTP2TestPeer(gateway))
        try client.send(TestSocket.get)
        try multiplexed.sendRequest(1, HTTP2TestPeer.get())
        #expect(gateway.wait { backend.requests.count == 2 })
        gateway.pool.dropConnections([gateway.address.ip])
        #expect(try log.lines(2, gateway).allSatisfy { $0.contains("address-moved") })
        withExtendedLifetime((client, multiplexed)) {}
    }

    @Test func overdueStreamIsEndedAfterGoAway() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(gateway.wait { backend.requests.count == 1 })
        let departing = gateway.announceMove()
        _ = try client.next(.goAway)
        gateway.pool.depart(departing, DepartureLimits(overdueSince: .distantFuture, idleDeadline: .now()))
        #expect(try client.readResponse(1).status == 503)
        #expect(gateway.wait { departing.isDrained })
        #expect(departing.interruptedCount == 1)
    }

    @Test func overdueClientThatDoesNotReadIsReset() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: \(1 << 30)\r\n\r\n")
            try socket.send(repeating: 0, count: 1 << 30)
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect(receiveBuffer: 4096)
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.pool.statistics.bytesSent > 32 << 10 })
        let departing = gateway.announceMove()
        gateway.pool.depart(departing, Self.everythingIsOverdue)
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(departing.resetFlows.map(\.peer) == [client.localAddress])
    }

    @Test(arguments: [true, false])
    func webSocketGetsACloseFrameAfterItsCurrentFrame(isWithinFrame: Bool) throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage(hasBody: false)
            try socket.send(Array((Self.switching + "websocket\r\n\r\n").utf8) + [0x81, isWithinFrame ? 2 : 1, 65])
            if isWithinFrame, backend.waitForRelease() { try socket.send([66, 0x81, 1, 67]) }
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(Self.upgrade)
        #expect(try client.readMessage(hasBody: false).status == 101)
        _ = try client.readBytes(count: 3)
        let departing = gateway.announceMove()
        #expect(departing.isDrained)
        gateway.pool.depart(departing)
        gateway.waitForCommands()
        backend.release()
        #expect(try client.readToEnd() == (isWithinFrame ? [66] : []) + [0x88, 2, 0x03, 0xE9])
    }

    @Test(arguments: [true, false])
    func tunnelRelaysItsClientsBytesOnlyUnderAGrant(isSecure: Bool) throws {
        let isGranted = Lock(false)
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send(Self.switching + "other\r\n\r\n")
            let bytes = try socket.readBytes(count: 6)
            try socket.send(isGranted.withLock { $0 } ? bytes : Array("early!".utf8))
        }
        let gateway = try gateway(backend, isSecure: isSecure)
        let client = try gateway.connect()
        try client.send(Self.upgrade.replacing("websocket", with: "other"))
        #expect(try client.readMessage(hasBody: false).status == 101)
        let received = gateway.pool.statistics.bytesReceived
        for part in ["com", "mit"] {
            gateway.pool.setGrants([gateway.address.ip: .zero])
            gateway.waitForCommands()
            try client.send(part)
            for _ in 0..<3 { gateway.waitForCommands() }
        }
        #expect(gateway.pool.statistics.bytesReceived == received)
        isGranted.withLock { $0 = true }
        gateway.pool.setGrants([gateway.address.ip: .distantFuture])
        #expect(try client.readBytes(count: 6) == Array("commit".utf8))
    }

    @Test func otherTunnelEndsWithoutAFrame() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send(Self.switching + "other\r\n\r\n")
            _ = try socket.readToEnd()
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(Self.upgrade.replacing("websocket", with: "other"))
        #expect(try client.readMessage(hasBody: false).status == 101)
        gateway.pool.depart(gateway.announceMove())
        #expect(try client.readToEnd() == [])
    }

    enum Client: CaseIterable {
        case tls, h2c, proxyProtocol
    }

    @Test(arguments: Client.allCases)
    func addressesAreSharedSoThatTheNextHolderCanResetTheClient(kind: Client) throws {
        let (publisher, records) = (ConnectionRebuildPublisher(), SharedRecords())
        publisher.share(connectionsTo: [IPAddress("127.0.0.1")!]) { new in records.all.withLock { $0 += new } }
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend, isSecure: kind == .tls, publisher: publisher)
        if kind != .tls {
            let loopback = IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!
            var settings = ListenerSettingsMap()
            settings.set(
                kind == .h2c
                    ? ListenerSettings(acceptsHTTP2: true) : ListenerSettings(proxyProtocolSources: [loopback]),
                port: 0)
            gateway.pool.setSettings(settings)
            gateway.waitForCommands()
        }
        let client: TestSocket
        switch kind {
        case .tls: client = try gateway.connect()
        case .h2c: client = try HTTP2TestPeer(gateway).socket
        case .proxyProtocol:
            client = try gateway.connect()
            try client.send("PROXY TCP4 192.0.2.7 203.0.113.1 49152 443\r\n")
        }
        let peer = client.localAddress
        #expect(gateway.wait { records.all.withLock { $0.contains { $0.peer == peer && $0.idleState == nil } } })
        #expect(records.all.withLock { $0.allSatisfy { $0.peer == peer } })
        withExtendedLifetime(client) {}
    }
}

private final class SharedRecords: Sendable {
    let all = Lock<[ConnectionRebuildRecord]>([])
}

extension TestGateway {
    fileprivate func announceMove(migrates: Bool = true) -> DepartingConnections {
        let departing = pool.announceDeparture(from: [address.ip], migrates: migrates)
        waitForCommands()
        return departing
    }

    /// Returns once every worker has processed the commands that were posted before. Each is given a connection for
    /// which it has no listener, and counts it as refused.
    fileprivate func waitForCommands() {
        let address = SocketAddress("192.0.2.1:1")!
        let maxWorkers = 16
        let expected = pool.statistics.connectionsRefused + UInt64(maxWorkers)
        pool.adoptConnections(
            (0..<maxWorkers).map { _ in
                let unconnected = DetachedSocket(
                    descriptor: socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0), unread: [])
                return MigratedConnection(unconnected, local: address, peer: address)
            })
        #expect(wait { pool.statistics.connectionsRefused >= expected })
    }
}
