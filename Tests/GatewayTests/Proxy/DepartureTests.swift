import Gateway
import Glibc
import Posix
import Testing
import VirtualIP

/// Plain-text connections that leave their worker between two requests and continue in another worker.
@Suite struct DepartureTests {
    @Test func anIdleConnectionGoesOnWithTheHeadThatHadBegun() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        try client.send("GET / HTT")
        let departing = gateway.pool.announceDeparture(from: [gateway.address.ip])
        gateway.pool.depart(departing)
        #expect(gateway.wait { departing.count == 1 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        try client.send("P/1.1\r\nHost: test\r\n\r\n")
        gateway.pool.endDeparture()
        gateway.takeIn(departing)
        #expect(try client.message().text == "one")
        #expect(try client.get().text == "one")
    }

    @Test func aBusyConnectionLeavesWithTheEndOfItsAnswer() throws {
        let release = try WakeEvent()
        let backend = try TestBackend { wire, backend in
            backend.record(try wire.message())
            var waiting = pollfd(fd: release.raw, events: Int16(POLLIN), revents: 0)
            _ = poll(&waiting, 1, 20_000)
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 1 })
        let departing = gateway.pool.announceDeparture(from: [gateway.address.ip])
        gateway.pool.depart(departing)
        let idle = try gateway.connect()
        #expect(gateway.wait { departing.count == 1 })
        #expect(!departing.areAnswered)
        release.signal()
        #expect(try client.message().text == "late")
        #expect(gateway.wait { departing.areAnswered && departing.count == 2 })
        withExtendedLifetime(idle) {}
    }

    @Test func otherAddressesAreLeftAlone() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        let departing = gateway.pool.announceDeparture(from: [IPAddress("192.0.2.1")!])
        gateway.pool.depart(departing)
        #expect(try client.get().text == "one")
        #expect(departing.areAnswered && departing.count == 0)
    }

    private func securedGateway(_ backend: TestBackend, lastRequests: Nanoseconds) throws -> TestGateway {
        let options = ProxyOptions(limits: TestGateway.limits, pauses: ProxyTimings(lastRequests: lastRequests))
        return try TestGateway(TestGateway.configuration([backend.address]), options: options, secrets: TestPKI())
    }

    @Test func afterAnUpgradeAConnectionThatStaysGetsALastResponse() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try securedGateway(backend, lastRequests: .seconds(3600))
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        gateway.pool.leaveToNewProcess(DepartingConnections(), until: .distantFuture)
        try gateway.keepAsking { try client.get()["connection"] == "close" }
        #expect(try client.rest() == [])
    }

    @Test func afterAnUpgradeConnectionsWithoutARequestEnd() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try securedGateway(backend, lastRequests: .zero)
        let (idle, halfHead) = (try gateway.connect(), try gateway.connect())
        for client in [idle, halfHead] { #expect(try client.get().text == "one") }
        try halfHead.send("GET / HTTP/1.1\r\nHost: test\r\n")
        gateway.pool.leaveToNewProcess(DepartingConnections(), until: .distantFuture)
        #expect(try idle.rest() == [])
        // The worker may close before it has read the head, which resets the connection.
        #expect((try? halfHead.rest()) ?? [] == [])
        #expect(gateway.wait { gateway.pool.haveEnded })
    }

    @Test func afterAnUpgradeAClientThatIgnoresGoAwayGetsNoNewStream() throws {
        let backend = try TestBackend { wire, backend in
            backend.record(try wire.message())
            guard backend.waitForGo() else { return }
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
        }
        let options = ProxyOptions(limits: TestGateway.limits, pauses: ProxyTimings(lastRequests: .zero))
        let gateway = try TestGateway([backend.address], options: options, takesHTTP2: true)
        let client = try HTTP2TestPeer(gateway)
        try client.request(1, HTTP2TestPeer.get())
        #expect(gateway.wait { backend.requests.count == 1 })
        gateway.pool.leaveToNewProcess(DepartingConnections(), until: .distantFuture)
        _ = try client.next(.goAway)
        let refusedStream: UInt32 = 7
        try client.request(3, HTTP2TestPeer.get())
        #expect(try client.next(.reset, on: 3).number(at: 0) == refusedStream)
        backend.go()
        #expect(try client.response(1).text == "ok")
        #expect(backend.requests.count == 1)
    }
}

extension TestGateway {
    fileprivate func takeIn(_ departing: DepartingConnections) {
        pool.takeIn(
            departing.take().map { socket in
                MigratedConnection(
                    socket, local: Socket.localAddress(of: socket.descriptor)!,
                    peer: Socket.peerAddress(of: socket.descriptor)!)
            })
    }
}
