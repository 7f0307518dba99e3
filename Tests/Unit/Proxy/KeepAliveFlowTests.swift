import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Which backend connections are reused, and how long they stay in the pool.
@Suite struct KeepAliveFlowTests {
    private static func backend(_ fields: String) throws -> TestBackend {
        try TestBackend { socket, backend in
            while (try? socket.readMessage()).map(backend.record) != nil {
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\(fields)\r\nok")
            }
            backend.release()
        }
    }

    /// Without the Keep-Alive header, the connection would stay in the pool for thirty seconds.
    @Test(arguments: ["timeout=1", "max=100, timeout=1", "Timeout=1,max=5"])
    func honorsKeepAliveTimeoutOfBackend(value: String) throws {
        let backend = try Self.backend("Keep-Alive: \(value)\r\n")
        let gateway = try TestGateway([backend.address])
        #expect(try gateway.connect().get().text == "ok")
        #expect(backend.waitForRelease())
        #expect(backend.connectionCount == 1)
    }

    @Test func zeroKeepAliveTimeoutDisablesReuse() throws {
        let backend = try Self.backend("Keep-Alive: timeout=0\r\n")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "ok") }
        #expect(backend.connectionCount == 3)
    }

    @Test(arguments: ["timeout=", "timeout=5s", "timeout", "max=0", "", "timeout=99999999999999999999"])
    func ignoresInvalidKeepAliveTimeout(value: String) throws {
        let backend = try Self.backend("Keep-Alive: \(value)\r\n")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "ok") }
        #expect(backend.connectionCount == 1)
    }

    /// A body that the backend sends by mistake may still be in flight.
    @Test func delaysReuseAfterBodilessResponse() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                let status = request.startLine.contains("/304") ? "304 Not Modified" : "200 OK"
                try socket.send("HTTP/1.1 \(status)\r\nContent-Length: 0\r\n\r\n")
            }
        }
        let options = DataPlaneOptions(limits: TestGateway.limits, timings: DataPlaneTimings(quarantine: .seconds(60)))
        let gateway = try TestGateway([backend.address], options: options)
        let client = try gateway.connect()
        #expect(try client.get("/304").status == 304)
        for _ in 0..<3 { #expect(try client.get("/200").status == 200) }
        #expect(backend.connectionCount == 2, "the first one rests, the second one is used again")
    }

    /// The backend sends extra bytes after the end of its response, in a separate packet.
    @Test(arguments: EngineHarness.engines) func stopsReusingConnectionsOfBackendThatSentSurplusBytes(
        engine: IOEngineKind
    ) throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let number = backend.requests.count
                backend.record(try socket.readMessage())
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(number)")
                guard number == 0 else { continue }
                guard backend.waitForRelease() else { return }
                try socket.send("surplus")
            }
        }
        let gateway = try TestGateway(
            [backend.address], options: DataPlaneOptions(limits: TestGateway.limits, engine: engine))
        let client = try gateway.connect()
        #expect(try client.get().text == "0")
        backend.release()
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
        for number in 1..<4 { #expect(try client.get().text == "\(number)") }
        #expect(backend.connectionCount == 4)
    }

    /// The surplus bytes arrive after the next request has already been sent on the connection.
    @Test(arguments: EngineHarness.engines) func retriesAfterGarbageOnReusedConnection(engine: IOEngineKind) throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                if backend.requests.count == 2 { try socket.send("the rest of the first answer\r\n") }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(backend.requests.count)")
            }
        }
        let gateway = try TestGateway(
            [backend.address], options: DataPlaneOptions(limits: TestGateway.limits, engine: engine))
        let client = try gateway.connect()
        #expect(try client.get().text == "1")
        #expect(try client.get().text == "3", "asked again on a connection of its own")
        #expect(backend.connectionCount == 2)
    }
}
