import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Retries, timeouts and ejections, as clients and backends see them.
@Suite struct ResilienceFlowTests {
    private static let unavailableResponse = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 4\r\n\r\nsick"

    private func gateway(
        _ backends: [TestBackend], timeouts: UpstreamTimeouts = .standard, retries: Int = 2,
        retry: RetryPolicy = .standard, ejection: EjectionPolicy = .standard
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration(backends.map(\.address), timeouts: timeouts, retries: retries)
        configuration.upstreams[0].retry = retry
        configuration.upstreams[0].ejection = ejection
        return try TestGateway(configuration)
    }

    @Test func retriesGetButNotPostAfter503() throws {
        let failing = try TestBackend { _ in Self.unavailableResponse }
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([failing, healthy], ejection: EjectionPolicy(consecutiveFailures: 0))
        let client = try gateway.connect()
        for _ in 0..<4 { #expect(try client.get().text == "well") }
        #expect(failing.requests.count == 4, "each retry is a step of round robin")
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        let statuses = [try client.readMessage().status, try client.post().status]
        #expect(statuses.sorted() == [200, 503])
        #expect(gateway.wait { gateway.activeRequests(failing.address) == 0 })
    }

    @Test func forwardsResponseOfLastAttempt() throws {
        let one = try TestBackend { _ in Self.unavailableResponse }
        let two = try TestBackend { _ in Self.unavailableResponse }
        let gateway = try gateway([one, two])
        let response = try gateway.connect().get()
        #expect(response.status == 503 && response.text == "sick", "the backend's own answer")
        #expect(one.requests.count == 1 && two.requests.count == 1)
    }

    @Test func retriesOnlyConfiguredStatuses() throws {
        let failing = try TestBackend { _ in Self.unavailableResponse }
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([failing, healthy], retry: RetryPolicy(statuses: [502]))
        let client = try gateway.connect()
        #expect(Set(try (0..<2).map { _ in try client.get().status }) == [200, 503])
    }

    @Test func retriesInvalidResponseOnAnotherBackend() throws {
        let failing = try TestBackend { _ in "nonsense\r\n\r\n" }
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([failing, healthy])
        let client = try gateway.connect()
        for _ in 0..<20 { #expect(try client.get().text == "well") }
        #expect(failing.requests.count == 5, "five failures in a row eject it")
        let avoidance = try #require(gateway.avoidance(failing.address))
        #expect("\(avoidance)".hasPrefix("ejected: 5 consecutive failures, the last: invalid response: "))
    }

    @Test func retriesOnAnotherBackendAfterTryTimeout() throws {
        let slow = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([slow, healthy], retry: RetryPolicy(tryTimeout: .milliseconds(50)))
        let client = try gateway.connect()
        for _ in 0..<2 { #expect(try client.get().text == "well") }
        #expect(gateway.wait { slow.requests.count == 2 })
        #expect(gateway.wait { gateway.activeRequests(slow.address) == 0 })
    }

    @Test func slowAttemptContinuesWhenNoOtherBackendExists() throws {
        let slow = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            guard backend.waitForRelease() else { return }
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate")
        }
        let gateway = try gateway([slow], retry: RetryPolicy(tryTimeout: .milliseconds(10)))
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.failures(slow.address) == 1 }, "the attempt's time is over")
        slow.release()
        #expect(try client.readMessage().text == "late")
        #expect(slow.requests.count == 1)
    }

    @Test func retryStormStaysWithinTheBudget() throws {
        let backends = try (0..<3).map { _ in try TestBackend { _ in Self.unavailableResponse } }
        let gateway = try gateway(
            backends, retry: RetryPolicy(budget: RetryBudgetSettings(percent: 20, minimumPerSecond: 0)))
        let client = try gateway.connect()
        for _ in 0..<500 { #expect(try client.get().status == 503) }
        let arrived = backends.reduce(0) { $0 + $1.requests.count }
        #expect(arrived > 500 && arrived <= 600, "\(arrived) requests came of 500")
        #expect(gateway.stats.retriesRefused > 0)
    }

    @Test func lostConnectionsDoNotExhaustTheDefaultBudget() throws {
        let dropping = try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        let closing = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
            _ = try socket.readMessage()
        }
        for backends in [[dropping, try TestBackend(named: "well")], [closing]] {
            let gateway = try gateway(
                backends, retry: RetryPolicy(backoff: .zero), ejection: EjectionPolicy(consecutiveFailures: 0))
            let client = try gateway.connect()
            for _ in 0..<250 { try #require(try client.get().status == 200) }
            #expect(gateway.stats.retriesRefused == 0)
        }
    }

    @Test func ejectsUnreachableBackendUnlessItIsTheLast() throws {
        let (dead, healthy) = (try TestBackend(named: "dead"), try TestBackend(named: "well"))
        dead.stop()
        let ejection = EjectionPolicy(consecutiveFailures: 1)
        let both = try gateway([dead, healthy], ejection: ejection)
        #expect(try both.connect().get().text == "well")
        #expect(both.ejections(dead.address) == 1)
        let alone = try gateway([dead], retry: RetryPolicy(waitForBackend: .zero), ejection: ejection)
        #expect(try alone.connect().get().status == 502)
        #expect(alone.ejections(dead.address) == 0)
    }

    @Test func aBackendWithoutKeepAliveGetsAResetSoThatNoPortWaits() throws {
        let backend = try TestBackend { socket, backend in
            let request = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok")
            do { _ = try socket.readToEnd() } catch TestSocket.TransferError.reset { backend.record(request) }
        }
        let gateway = try TestGateway([backend.address])
        #expect(try gateway.connect().get().text == "ok")
        #expect(backend.waitForRequests(1))
    }

    @Test func ejectedBackendReturnsAfterEjectionTime() throws {
        let failing = try TestBackend { request in
            request.startLine.contains("/bad")
                ? Self.unavailableResponse : "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
        }
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway(
            [failing, healthy], retries: 0, ejection: EjectionPolicy(consecutiveFailures: 2, time: .milliseconds(300)))
        let client = try gateway.connect()
        for _ in 0..<4 { _ = try client.get("/bad") }
        #expect(gateway.ejections(failing.address) == 1)
        #expect(gateway.wait { (try? client.get().text) == "ok" }, "it serves again")
    }

    @Test func totalTimeoutGets504() throws {
        let slow = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let timeouts = UpstreamTimeouts(
            connect: .seconds(20), response: .seconds(60), idle: .seconds(60), total: .milliseconds(100))
        let gateway = try gateway([slow], timeouts: timeouts)
        let client = try gateway.connect()
        for _ in 0..<2 {
            let response = try client.get()
            #expect(response.status == 504 && response.text.contains("longer than it may in all"))
        }
        #expect(gateway.wait { gateway.activeRequests(slow.address) == 0 })
    }

    @Test func totalTimeoutTruncatesStartedResponse() throws {
        let trickling = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            while true {
                try socket.send("x")
                sleep(for: .milliseconds(5))
            }
        }
        let timeouts = UpstreamTimeouts(
            connect: .seconds(20), response: .seconds(60), idle: .seconds(60), total: .milliseconds(200))
        let gateway = try gateway([trickling], timeouts: timeouts)
        // If the backend has not started its response by the timeout, the result is a 504, so try again.
        try gateway.poll {
            let client = try gateway.connect()
            guard let response = try? client.get() else { return true }
            #expect(response.status == 504)
            return false
        }
    }

    @Test func requestsWithinTheTotalTimeoutSucceed() throws {
        let backend = try TestBackend(named: "one")
        let timeouts = UpstreamTimeouts(
            connect: .seconds(20), response: .seconds(60), idle: .seconds(60), total: .seconds(60))
        let gateway = try gateway([backend], timeouts: timeouts)
        let client = try gateway.connect()
        for _ in 0..<10 { #expect(try client.get().text == "one") }
    }

    @Test func anEarlySuccessDoesNotWaitForAStalledUpload() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok")
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 9\r\n\r\nhalf")
        let response = try client.readMessage()
        #expect(response.status == 202 && response["Connection"] == nil, "curl would give up its upload")
        client.shutdownWrite()
        #expect(try client.readToEnd().isEmpty)
    }

    @Test func theRestOfAnUploadIsNeverTheNextRequest() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "\r\n\r\n")
            // The gateway accepts a body without its last empty line, and ends the exchange at the backend's close.
            try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 99\r\n\r\n")
        #expect(try client.readMessage().text == "ok")
        try client.send("GET /next HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(try client.readToEnd().isEmpty)
        #expect(backend.connectionCount == 1)
    }

    /// The backend sends the second part once the first has reached the client, so they cannot arrive together.
    @Test(arguments: [
        ("Content-Length: 2\r\n\r\n", "ok"), ("Connection: close\r\nContent-Length: 2\r\n\r\no", "k"),
        ("Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", "0\r\n\r\n"),
        ("Transfer-Encoding: chunked\r\n\r\n", "2\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n"),
    ])
    func anUploadOutlastsASuccessInPieces(first: String, second: String) throws {
        let size = 20 << 20
        let backend = try TestBackend { socket, backend in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\n\(first)")
            _ = try socket.readBytes(count: 1)
            try socket.send(second)
            let body = try socket.readBytes(count: size - 1)
            backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nConnection: close\r\nContent-Length: \(size)\r\n\r\n")
        #expect(try client.readBytes(through: "\r\n\r\n").starts(with: "HTTP/1.1 202".utf8))
        try client.send([UInt8](repeating: 0x61, count: size))
        #expect(String(decoding: try client.readToEnd(), as: UTF8.self).contains("ok"))
        #expect(backend.waitForRequests(1))
    }

    /// The client sends its body only once it has the whole response. The largest one is spliced.
    @Test(arguments: [2, 40_000, 400_000]) func anEarlySuccessArrivesBeforeTheUploadEnds(responseBytes: Int) throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\nContent-Length: \(responseBytes)\r\n\r\n")
            try socket.send([UInt8](repeating: 0x61, count: responseBytes))
            let body = try socket.readBytes(count: 4)
            backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 4\r\n\r\n")
        #expect(try client.readMessage().body.count == responseBytes)
        try client.send("body")
        #expect(backend.waitForRequests(1) && backend.requests.first?.text == "body")
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 4\r\n\r\n")
        #expect(try client.readMessage().status == 202, "the connection takes another request")
    }

    @Test func anEarlySuccessSurvivesItsBackendsClose() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "half")
            try socket.send("HTTP/1.1 202 Accepted\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 9\r\n\r\nhalf")
        let response = try client.readMessage()
        #expect(response.status == 202 && response.text == "ok" && response["Connection"] == "close")
    }

    @Test func aClientKeepsItsConnectionIfTheBackendClosesAfterAnEarlySuccess() throws {
        let size = 20 << 20
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: \(size)\r\n\r\n")
        #expect(try client.readMessage().status == 202)
        try client.send([UInt8](repeating: 0x61, count: size))
        #expect(try client.get().status == 202)
    }

    /// The backend's FIN ends these responses, after their heads have promised keep-alive.
    @Test(arguments: ["\r\nok", "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n"])
    func aClientKeepsItsConnectionIfAnEarlySuccessEndsByAClose(rest: String) throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\n\(rest)")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 4\r\n\r\n")
        let response = try client.readMessage()
        #expect(response.text == "ok" && response["Connection"] == nil)
        try client.send("body")
        #expect(try client.get().status == 202)
    }

    @Test func anAcceptedUploadOutlivesItsClient() throws {
        let size = 20 << 20
        let backend = try TestBackend { socket, backend in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok")
            let body = try socket.readBytes(count: size)
            backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: \(size)\r\n\r\n")
        #expect(try client.readMessage().status == 202)
        try client.send([UInt8](repeating: 0x61, count: size))
        client.shutdownWrite()
        #expect(backend.waitForRequests(1))
    }

    @Test(arguments: ["", "Connection: close\r\n"]) func anUploadThatIsAcceptedEarlyArrivesWhole(field: String) throws {
        let size = 20 << 20
        let backend = try TestBackend { socket, backend in
            _ = try socket.readBytes(through: "\r\n\r\n")
            try socket.send("HTTP/1.1 202 Accepted\r\n\(field)Content-Length: 2\r\n\r\nok")
            let body = try socket.readBytes(count: size)
            backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: \(size)\r\n\r\n")
        try client.send([UInt8](repeating: 0x61, count: size))
        #expect(try client.readMessage().status == 202)
        #expect(backend.waitForRequests(1))
    }
}

extension TestSocket {
    fileprivate func post() throws -> Message {
        try send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        return try readMessage()
    }
}
