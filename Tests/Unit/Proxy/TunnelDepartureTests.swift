import Glibc
import Model
import Posix
import Proxy
import Synchronization
import Testing
import VirtualIP

@testable import GatewayTestKit

/// Tunnels with `sourceAddress: "virtual"` that leave their worker and continue in another.
@Suite struct TunnelDepartureTests {
    private static let virtualAddress = IPAddress("127.0.0.9")!
    private static let upgrade = "GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"

    /// Replies with the address that it sees, and echoes after an upgrade.
    private func backend() throws -> TestBackend {
        try TestBackend { socket, _ in
            while true {
                let request = try socket.readMessage()
                let source = "Source: \(socket.peerAddress?.ip.description ?? "")\r\n"
                guard request["upgrade"] != nil, request["refuse"] == nil else {
                    try socket.send("HTTP/1.1 200 OK\r\n\(source)Content-Length: 0\r\n\r\n")
                    continue
                }
                try socket.send("HTTP/1.1 101 OK\r\n\(source)Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
                while case let bytes = try socket.readSome(), !bytes.isEmpty { try socket.send(bytes) }
                return
            }
        }
    }

    private func gateway(
        _ backend: TestBackend, _ engine: IOEngineKind = .epoll, source: TunnelSourceAddress = .virtual,
        isSecure: Bool = false
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        configuration.virtualAddresses = [Self.virtualAddress]
        configuration.upstreams[0].sourceAddress = source
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.engine = engine
        return try TestGateway(
            configuration, options: options, pki: isSecure ? TestPKI() : nil,
            at: SocketAddress(ip: Self.virtualAddress, port: 0))
    }

    private func open(_ gateway: TestGateway) throws -> TestSocket {
        // The buffer holds several loopback segments. Otherwise its window may reopen only with a backed-off probe.
        let client = try gateway.connect(receiveBuffer: 192 << 10)
        try client.send(Self.upgrade)
        #expect(try client.readMessage().status == 101)
        return client
    }

    @Test func onlyUpgradesComeFromTheVirtualAddressAndShareNoConnection() throws {
        let backend = try backend()
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get()["source"] == "127.0.0.1")
        let refused = try client.get(fields: "Connection: Upgrade\r\nUpgrade: websocket\r\nRefuse: yes\r\n")
        #expect(refused["source"] == "127.0.0.9")
        #expect(try client.get()["source"] == "127.0.0.1")
        try client.send(Self.upgrade)
        #expect(try client.readMessage()["source"] == "127.0.0.9")
    }

    /// Sends until all buffers are full, moves the tunnel, and then receives everything.
    private func moveWhileCongested(_ gateway: TestGateway, from sender: TestSocket, to receiver: TestSocket) throws {
        let block = (0..<65_521).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        var (blocks, refusals, pending) = (0, 0, [UInt8]())
        while refusals < 20 {
            if pending.isEmpty {
                pending = try sender.tls?.encrypt(block) ?? block
                blocks += 1
            }
            let count = sender.sendSome(pending)
            pending.removeFirst(count)
            refusals = count == 0 ? refusals + 1 : 0
            if count == 0 { sleep(for: .milliseconds(1)) }
        }
        gateway.pool.adoptTunnels(try gateway.takeTunnel(at: Self.virtualAddress))
        for number in 1...blocks {
            if number == blocks { try sender.sendRaw(pending) }
            let received = try receiver.readBytes(count: block.count)
            try #require(memcmp(received, block, block.count) == 0)
        }
    }

    /// One direction is congested at a time. Linux can ignore window updates on a socket whose receive buffer has
    /// overflowed, which would deadlock an echo.
    @Test(arguments: [IOEngineKind.epoll, .ioUring], [false, true])
    func aCongestedTunnelMovesWithAllItsBytes(engine: IOEngineKind, isSecure: Bool) throws {
        let accepted = Lock<TestSocket?>(nil)
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            accepted.withLock { $0 = socket }
            try socket.send("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        }
        let gateway = try gateway(backend, engine, isSecure: isSecure)
        for isUpload in [false, true] {
            let client = try open(gateway)
            let socket = accepted.withLock { $0.take() }
            let server = try #require(socket)
            // From the second round on, the tunnel is one that was adopted, and so splices.
            for _ in 0..<3 {
                try moveWhileCongested(gateway, from: isUpload ? client : server, to: isUpload ? server : client)
            }
            for end in [client, server] { end.shutdownWrite() }
            for end in [client, server] { #expect(try end.readToEnd().isEmpty) }
            #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        }
    }

    @Test func aContinuedTunnelCountsAtItsBackendAndOutlivesItsUpstream() throws {
        let backend = try backend()
        let gateway = try gateway(backend)
        let client = try open(gateway)
        let tunnels = try gateway.takeTunnel(at: Self.virtualAddress)
        #expect(gateway.activeRequests(backend.address) == 0)
        gateway.pool.adoptTunnels(tunnels)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 1 })
        var configuration = TestGateway.configuration([])
        (configuration.virtualAddresses, configuration.routes, configuration.upstreams) = (
            [Self.virtualAddress], [], []
        )
        gateway.publish(configuration)
        gateway.pool.adoptTunnels(try gateway.takeTunnel(at: Self.virtualAddress))
        try client.send("still here")
        #expect(try client.readBytes(count: 10) == Array("still here".utf8))
    }

    @Test func aTCPTunnelContinuesOnAListenerWithAnotherPort() throws {
        let backend = try TestBackend.echoing()
        let loopback = try #require(IPAddress("127.0.0.1"))
        var configuration = TCPGateway.configuration([backend.address])
        configuration.virtualAddresses = [loopback]
        configuration.upstreams[0].sourceAddress = .virtual
        let (old, new) = try (TCPGateway(configuration), TCPGateway(configuration))
        let client = try old.connect()
        #expect(try client.exchange("before") == "before")
        new.base.pool.adoptTunnels(try old.base.takeTunnel(at: loopback))
        #expect(try client.exchange("after") == "after")
        #expect(new.base.activeRequests(backend.address) == 1)
    }

    @Test func aHalfClosedTLSTunnelMoves() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            _ = try socket.readToEnd()
            try socket.send("a")
            if backend.waitForRelease() { try socket.send("b") }
        }
        let gateway = try gateway(backend, isSecure: true)
        let client = try open(gateway)
        client.shutdownWrite()
        #expect(try client.readBytes(count: 1) == Array("a".utf8))
        gateway.pool.adoptTunnels(try gateway.takeTunnel(at: Self.virtualAddress))
        backend.release()
        #expect(try client.readToEnd() == Array("b".utf8))
    }

    @Test(arguments: [false, true]) func aTunnelFromTheNodesAddressOrWithoutItsKeysEndsInAMove(isSecure: Bool) throws {
        let backend = try backend()
        let gateway = try gateway(backend, source: isSecure ? .virtual : .node, isSecure: isSecure)
        let client = try open(gateway)
        let departing = gateway.pool.announceDeparture(from: [Self.virtualAddress])
        gateway.pool.depart(departing)
        #expect(try client.readToEnd() == [0x88, 2, 0x03, 0xE9])
        #expect(departing.tunnelFlows.isEmpty)
    }
}

extension TestGateway {
    /// Takes the tunnel out of the gateway and returns it, by way of the encoding that an upgrade uses.
    func takeTunnel(at address: IPAddress) throws -> [MigratedTunnel] {
        let departing = pool.announceDeparture(from: [address], migratesTLS: true)
        pool.depart(departing)
        try #require(self.wait { departing.tunnelFlows.count == 2 })
        pool.endDeparture()
        let tunnels = departing.takeTunnels()
        let encoded = MigratedTunnel.encodeToFile(tunnels)?.take()
        let file = try #require(encoded)
        return MigratedTunnel.decode(file: FileDescriptor(owning: file), tunnels.flatMap(\.descriptors))
    }
}
