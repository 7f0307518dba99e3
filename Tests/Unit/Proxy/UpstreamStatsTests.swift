import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The statistics that workers record for each upstream.
@Suite struct UpstreamStatsTests {
    @Test func everyRequestIsCountedOnceWithItsStatusBytesAndDuration() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                let status = request.startLine.contains("missing") ? "404 Not Found" : "200 OK"
                try socket.send("HTTP/1.1 \(status)\r\nContent-Length: 4\r\n\r\nbody")
            }
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        for _ in 0..<5 { #expect(try client.get().status == 200) }
        for _ in 0..<2 { #expect(try client.get("/missing").status == 404) }
        #expect(gateway.wait { gateway.stats.responseCount == 7 })
        let stats = gateway.stats
        #expect(stats.responses == [0, 5, 0, 2, 0])
        #expect(stats.durations.total == 7)
        #expect(stats.durations.sum > .zero)
        #expect(stats.bytesReceived == gateway.pool.statistics.bytesReceived)
        #expect(stats.bytesSent == gateway.pool.statistics.bytesSent)
        #expect(stats.retries == 0 && stats.abandoned == 0)
    }

    @Test func countsRetriesAndLocalResponses() throws {
        let dead = try TestBackend(named: "dead")
        dead.stop()
        let other = try TestBackend(named: "other")
        other.stop()
        let gateway = try TestGateway([dead.address, other.address], retries: 1)
        #expect(try gateway.connect().get().status == 502)
        #expect(gateway.wait { gateway.stats.responseCount == 1 })
        #expect(gateway.stats.retries == 1)
        #expect(gateway.stats.responses == [0, 0, 0, 0, 1])
        // Immediate local responses have no duration, because they would make the backends look fast.
        #expect(gateway.stats.durations.total == 0)
    }

    @Test func recordsNoDurationForAbandonedRequestsOrTunnels() throws {
        let backend = try TestBackend { socket, backend in
            let request = try socket.readMessage(hasBody: false)
            backend.record(request)
            if request["Upgrade"] != nil {
                try socket.send("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
            }
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        var leaving: TestSocket? = try gateway.connect()
        try leaving?.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        leaving?.resetOnClose()
        leaving = nil
        #expect(gateway.wait { gateway.stats.abandoned == 1 })
        var tunnel: TestSocket? = try gateway.connect()
        try tunnel?.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
        #expect(try tunnel?.readMessage(hasBody: false).status == 101)
        tunnel?.resetOnClose()
        tunnel = nil
        #expect(gateway.wait { gateway.stats.responses == [1, 0, 0, 0, 0] })
        #expect(gateway.stats.durations.total == 0)
    }

    /// A new routing table with an upstream of the same name continues its counters.
    @Test func countersSurviveAConfigurationReload() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        #expect(try gateway.connect().get().text == "one")
        gateway.publish(TestGateway.configuration([backend.address], retries: 1))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try gateway.connect().get().text == "one")
        #expect(gateway.wait { gateway.stats.responses == [0, 2, 0, 0, 0] })
    }
}
