import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct TCPRelayTests {
    /// The period is prime, so that bytes that are lost or reordered in blocks change what follows.
    private static let payload = [UInt8].cycling(Array(0...250), count: 6 << 20)

    @Test(arguments: EngineHarness.engines) func theServerCanSpeakFirst(engine: IOEngineKind) throws {
        let backend = try TestBackend.echoing(after: "220 ready\n")
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect()
        #expect(try client.readLine() == "220 ready")
        #expect(try client.exchange("hello") == "hello")
        #expect(gateway.stats.open == 1)
        #expect(gateway.base.activeRequests(backend.address) == 1)
        client.shutdownWrite()
        #expect(try client.readToEnd() == [])
        #expect(gateway.hasEnded(.closed))
        #expect([gateway.stats.bytesReceived, gateway.stats.bytesSent, gateway.stats.open] == [6, 16, 0])
        #expect(gateway.base.wait { gateway.base.pool.statistics.backendConnections == 0 })
        #expect(gateway.base.wait { gateway.base.pool.statistics.clientConnections == 0 })
        #expect(gateway.base.activeRequests(backend.address) == 0)
    }

    @Test func oneConnectionWithoutAReplyLeavesTheWeightsInForce() throws {
        let heavy = try TestBackend { socket, backend in
            if backend.connectionCount == 1 { return }
            try socket.send("heavy\n")
            _ = try socket.readToEnd()
        }
        let light = try TestBackend.echoing(after: "light\n")
        var configuration = TCPGateway.configuration([heavy.address, light.address])
        configuration.upstreams[0].algorithm = .leastConnections
        configuration.upstreams[0].backends[0].weight = 9
        let gateway = try TCPGateway(configuration)
        #expect(try gateway.connect().readToEnd() == [])
        let clients = try (0..<6).map { _ in try gateway.connect() }
        for client in clients { #expect(try client.readLine() == "heavy") }
    }

    @Test(arguments: ["", "421 busy\n"])
    func aBackendThatClosesAtOnceDoesNotAttractAllConnections(reply: String) throws {
        let (good, forwarder) = try (
            TestBackend.echoing(after: "ready\n"), TestBackend { socket, _ in try socket.send(reply) }
        )
        var configuration = TCPGateway.configuration([good.address, forwarder.address])
        configuration.upstreams[0].algorithm = .leastConnections
        let gateway = try TCPGateway(configuration)
        var served: [TestSocket] = []
        for _ in 0..<20 {
            if let client = try? gateway.connect(), (try? client.readLine()) == "ready" { served.append(client) }
            #expect(gateway.base.wait { gateway.base.activeRequests(forwarder.address) == 0 })
        }
        #expect(served.count >= 5)
    }

    @Test func aBackendThatClientsLeaveAtOnceDoesNotAttractAllConnections() throws {
        let (good, full) = try (TestBackend.echoing(after: "ready\n"), TestBackend.echoing(after: "421 busy\n"))
        var configuration = TCPGateway.configuration([good.address, full.address])
        configuration.upstreams[0].algorithm = .leastConnections
        let gateway = try TCPGateway(configuration)
        var served: [TestSocket] = []
        for _ in 0..<20 {
            let client = try gateway.connect()
            if try client.readLine() == "ready" { served.append(client) } else { client.shutdownWrite() }
            #expect(gateway.base.wait { gateway.base.activeRequests(full.address) == 0 })
        }
        #expect(served.count >= 5)
    }

    @Test(arguments: EngineHarness.engines) func aBulkReplyFollowsTheClientsHalfClose(engine: IOEngineKind) throws {
        let backend = try TestBackend { socket, _ in try socket.send(try socket.readToEnd()) }
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect(receiveBuffer: 16 << 10)
        try client.send(Self.payload)
        client.shutdownWrite()
        #expect(try client.readToEnd().isSame(as: Self.payload))
        #expect(gateway.hasEnded(.closed))
        #expect([gateway.stats.bytesReceived, gateway.stats.bytesSent] == [6 << 20, 6 << 20])
    }

    @Test(arguments: EngineHarness.engines) func anUploadFollowsTheBackendsHalfClose(engine: IOEngineKind) throws {
        let backend = try TestBackend { socket, backend in
            socket.shutdownWrite()
            if try socket.readToEnd().isSame(as: TCPRelayTests.payload) { backend.release() }
        }
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect()
        #expect(try client.readToEnd() == [])
        try client.send(Self.payload)
        client.shutdownWrite()
        #expect(gateway.hasEnded(.closed))
        #expect(backend.waitForRelease())
    }

    @Test(arguments: EngineHarness.engines) func blocksOfAnySizePassInBothDirectionsAtOnce(engine: IOEngineKind) throws
    {
        let backend = try TestBackend { socket, _ in
            for _ in 0..<96 { try socket.send(try socket.readBytes(count: 64 << 10)) }
        }
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect(receiveBuffer: 64 << 10)
        let sender = try Thread(name: "sender") {
            var (sizes, rest) = (MessageMutator(seed: 1), TCPRelayTests.payload[...])
            while !rest.isEmpty {
                let count = 1 + sizes.below(1 << (4 + sizes.below(16)))
                try? client.send(Array(rest.prefix(count)))
                rest = rest.dropFirst(count)
            }
        }
        #expect(try client.readToEnd().isSame(as: Self.payload))
        sender.join()
    }

    @Test(arguments: EngineHarness.engines) func aStalledDirectionLeavesTheOtherOpen(engine: IOEngineKind) throws {
        let backend = try TestBackend { socket, backend in
            while !socket.hasInput(withinMilliseconds: 1) { _ = socket.sendSome([UInt8](repeating: 1, count: 1 << 18)) }
            if try socket.readToEnd().isSame(as: TCPRelayTests.payload) { backend.release() }
        }
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect(receiveBuffer: 4096)
        #expect(gateway.base.wait { gateway.stats.bytesSent >= 32 << 10 })
        try client.send(Self.payload)
        client.shutdownWrite()
        #expect(backend.waitForRelease())
    }

    @Test(arguments: EngineHarness.engines, [5, 1 << 20])
    func aBackendsResetReachesTheClient(engine: IOEngineKind, count: Int) throws {
        let backend = try TestBackend { socket, _ in
            try socket.send(repeating: 1, count: count)
            _ = try socket.readLine()
            socket.resetOnClose()
        }
        let gateway = try TCPGateway(backend, engine: engine)
        let client = try gateway.connect()
        _ = try client.readBytes(count: count)
        try client.send("\n")
        #expect(throws: TestSocket.TransferError.reset) { try client.readToEnd() }
        #expect(gateway.hasEnded(.backendReset))
    }

    @Test(arguments: EngineHarness.engines, [5, 1 << 20])
    func aClientsResetReachesTheBackend(engine: IOEngineKind, count: Int) throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readBytes(count: count)
            try socket.send("\n")
            do { _ = try socket.readToEnd() } catch TestSocket.TransferError.reset { backend.release() }
        }
        let gateway = try TCPGateway(backend, engine: engine)
        do {
            let client = try gateway.connect()
            try client.send(repeating: 1, count: count)
            _ = try client.readLine()
            client.resetOnClose()
        }
        #expect(gateway.hasEnded(.clientReset))
        #expect(backend.waitForRelease())
    }

    @Test(arguments: EngineHarness.engines) func sendingToAClosedBackendFails(engine: IOEngineKind) throws {
        let gateway = try TCPGateway(try TestBackend { _, _ in }, engine: engine)
        let client = try gateway.connect()
        #expect(try client.readToEnd() == [])
        #expect(gateway.base.wait { (try? client.send("x")) == nil })
        #expect(gateway.hasEnded(.backendReset))
    }

    @Test func anIdleConnectionIsReset() throws {
        let backend = try TestBackend.echoing()
        var configuration = TCPGateway.configuration([backend.address])
        configuration.clients.timeouts.tunnel = .milliseconds(30)
        let gateway = try TCPGateway(configuration)
        #expect(gateway.resets())
        #expect(gateway.hasEnded(.idleTimeout))
    }

    @Test(arguments: EngineHarness.engines) func theEndOfADrainResetsWhatIsLeft(engine: IOEngineKind) throws {
        let gateway = try TCPGateway(try TestBackend.echoing(), engine: engine)
        let client = try gateway.connect()
        #expect(try client.exchange("a") == "a")
        gateway.base.pool.stop()
        #expect(throws: TestSocket.TransferError.reset) { try client.readToEnd() }
        #expect(gateway.hasEnded(.shutdown))
    }
}
