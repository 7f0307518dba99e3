import Model
import Ports
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Backends that are slow to accept or to answer, but not dead.
@Suite struct BusyBackendFlowTests {
    private static let response = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\nbusy"

    private func configuration(_ backends: [SocketAddress], _ settings: String = "") throws -> GatewayConfiguration {
        try RouteFile.read(
            "{ path: '/', upstream: 'main' }",
            "upstreams: [{ name: 'main', backends: \(backends.map(\.description)), \(settings) }]")
    }

    private func fullBacklog() throws -> Acceptor {
        let acceptor = try Acceptor(backlog: 0)
        // The connection stays in the backlog after it is closed.
        _ = try TestSocket(to: acceptor.address)
        return acceptor
    }

    private func post(to gateway: TestGateway) throws -> TestSocket {
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\nhi")
        return client
    }

    @Test func requestsOutwaitAFullBacklogEvenWithoutRetries() throws {
        let backend = try fullBacklog()
        let gateway = try TestGateway(configuration([backend.address], "retries: 0, timeouts: { connect: '500ms' }"))
        let client = try post(to: gateway)
        // These attempts take longer than a request waits for a backend that refuses.
        #expect(gateway.wait { gateway.failures(backend.address) >= 7 })
        try backend.serve { descriptor in
            let socket = TestSocket(descriptor)
            if (try? socket.readMessage()) != nil { try? socket.send(Self.response) }
        }
        #expect(try client.readMessage().text == "busy")
    }

    @Test(arguments: [
        "timeouts: { connect: '50ms', response: '200ms' }",
        "timeouts: { connect: '50ms' }, retryPolicy: { waitForBackend: '0s' }",
    ])
    func settingsBoundTheWait(settings: String) throws {
        let backend = try fullBacklog()
        defer { backend.stop() }
        let gateway = try TestGateway(configuration([backend.address], settings))
        #expect(try gateway.connect().get().status == 504)
        #expect(gateway.failures(backend.address) <= 5)
    }

    @Test func aWaitingRequestGoesToANewBackend() throws {
        let (old, new) = (try fullBacklog(), try TestBackend(named: "new"))
        defer { old.stop() }
        let gateway = try TestGateway(configuration([old.address], "timeouts: { connect: '500ms' }"))
        let client = try post(to: gateway)
        #expect(gateway.wait { gateway.failures(old.address) >= 1 })
        gateway.publish(try configuration([new.address], "timeouts: { connect: '500ms' }"))
        #expect(try client.readMessage().text == "new")
    }

    @Test(arguments: [(1, 1), (3, 2)])
    func aJobThatItsBackendEndsGoesToOneOtherAtMost(count: Int, runs: Int) throws {
        let backends = try (0..<count).map { _ in
            try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        }
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.timings.longAttempt = .zero
        let gateway = try TestGateway(backends.map(\.address), options: options)
        #expect(try gateway.connect().get().status == 502)
        #expect(backends.flatMap(\.requests).count == runs)
    }

    @Test func aRouteLiftsTheMinimumRateOfUploads() throws {
        let backend = try TestBackend(responding: { _ in Self.response })
        let gateway = try TestGateway(
            RouteFile.read(
                "{ path: '/', upstream: 'main' }, { path: '/rpc', upstream: 'main', timeouts: { upload: '1h' } }",
                "upstreams: [{ name: 'main', backends: ['\(backend.address)'] }], clients: { timeouts: { body: '100ms' } }"
            ))
        let (quiet, other) = (try gateway.connect(), try gateway.connect())
        try quiet.send("POST /rpc HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\nh")
        #expect(gateway.wait { backend.connectionCount == 1 })
        try other.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\nh")
        #expect(try other.readMessage().status == 408)
        try quiet.send("i")
        #expect(try quiet.readMessage().status == 200)
    }

    @Test func aBackendThatHoldsARequestShowsThatItIsAlive() throws {
        let backend = try Acceptor()
        defer { backend.stop() }
        // With TLS, session tickets would count as input.
        let gateway = try TestGateway(TestGateway.configuration([backend.address]), pki: nil)
        let runtime = gateway.registry.runtime(BackendKey(upstream: "main", address: backend.address))
        let counters = try #require(runtime).counters
        let client = try post(to: gateway)
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 1 })
        // Only a keepalive probe is acknowledged this long after the request.
        let threshold = Instant.now() + .milliseconds(500)
        #expect(gateway.wait { counters.pointee.lastHeldRequest() > threshold })
        #expect(!client.hasInput(withinMilliseconds: 0))
    }

    @Test func aJobIsRepeatedIfItsBackendRestarts() throws {
        let old = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            backend.stop()
        }
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.timings.longAttempt = .zero
        let gateway = try TestGateway(
            configuration([old.address], "retryPolicy: { waitForBackend: '60s' }"), options: options)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.failures(old.address) >= 2 })
        _ = try TestBackend(named: "new", at: old.address)
        #expect(try client.readMessage().text == "new")
    }
}
