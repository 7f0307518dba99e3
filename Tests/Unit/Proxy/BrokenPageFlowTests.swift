import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// One page that fails must not change where the other requests go.
@Suite struct BrokenPageFlowTests {
    private let first: TestBackend
    private let second: TestBackend

    init() throws { (first, second) = (try Self.application("one"), try Self.application("two")) }

    private static func application(_ name: String) throws -> TestBackend {
        try TestBackend { socket, _ in
            let request = try socket.readMessage()
            if request.startLine.contains("/crash") { return }
            let isWarmingUp = request.startLine.contains("/deploying-\(name)")
            let status =
                isWarmingUp || request.startLine.contains("/broken")
                ? 500 : request.startLine.contains("/maintenance") ? 503 : 200
            try socket.send("HTTP/1.1 \(status) X\r\nConnection: close\r\nContent-Length: 3\r\n\r\n\(name)")
        }
    }

    private func gateway(hasBackup: Bool = false, _ settings: String = "") throws -> TestGateway {
        let backends = "['\(first.address)', { address: '\(second.address)', backup: \(hasBackup) }]"
        return try TestGateway(
            RouteFile.read(
                "{ path: '/', upstream: 'main' }", "upstreams: [{ name: 'main', backends: \(backends), \(settings) }]"))
    }

    private func session(_ gateway: TestGateway) throws -> (cookie: String, backend: String) {
        let response = try gateway.connect().get()
        let cookie = try #require(response["set-cookie"]).prefix { $0 != ";" }
        return ("Cookie: \(cookie)\r\n", response.text)
    }

    @Test(arguments: ["/broken", "/crash"])
    func onlyADeadBackendBringsInTheBackup(page: String) throws {
        let gateway = try gateway(hasBackup: true)
        for _ in 0..<6 { #expect(try gateway.connect().get(page).status >= 500) }
        #expect(try gateway.connect().get().text == "one")
        first.stop()
        #expect(try gateway.connect().get().text == "two")
    }

    @Test(arguments: [
        ("countsAsDown: true", "two"), ("consecutiveFailures: 3", "two"),
        ("consecutiveFailures: 3, countsAsDown: false", "one"), ("time: '1m'", "one"),
    ])
    func aFileCanLetEjectionsBringInTheBackup(settings: String, expected: String) throws {
        let gateway = try gateway(hasBackup: true, "ejection: { \(settings) }")
        for _ in 0..<5 { _ = try gateway.connect().get("/broken") }
        #expect(try gateway.connect().get().text == expected)
    }

    @Test(arguments: [("", "two"), ("health: '/health'", "one")])
    func requestsWithoutAnyResponseStandInForAHealthCheck(health: String, expected: String) throws {
        let gateway = try gateway(hasBackup: true, "retries: 0, \(health)")
        for _ in 0..<12 { #expect(try gateway.connect().get("/crash").status == 502) }
        #expect(try gateway.connect().get().text == "one", "requests that can be retried do not count")
        for _ in 0..<10 {
            let client = try gateway.connect()
            try client.send("POST /crash HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
            #expect(try client.readMessage().status == 502)
        }
        #expect(try gateway.connect().get().text == expected)
    }

    @Test func aStatusThatAllBackendsGiveEjectsNone() throws {
        let gateway = try gateway()
        for _ in 0..<20 { _ = try gateway.connect().get("/broken") }
        #expect(gateway.ejections(first.address) == 0 && gateway.ejections(second.address) == 0)
    }

    @Test func anEjectionEndsWhenTheOtherBackendFails() throws {
        let gateway = try gateway("ejection: { time: '5m' }")
        for _ in 0..<12 { _ = try gateway.connect().get("/deploying-one") }
        #expect(gateway.ejections(first.address) == 1)
        try gateway.poll { try gateway.connect().get("/deploying-two").status == 200 }
    }

    @Test func aRequestCountsOnceForEachBackend() throws {
        let gateway = try gateway("retries: 5")
        #expect(try gateway.connect().get("/crash").status == 502)
        #expect(gateway.failures(first.address) == 1 && gateway.failures(second.address) == 1)
    }

    @Test(arguments: ["/broken", "/crash"])
    func stickyClientsStay(page: String) throws {
        let gateway = try gateway("sticky: { secret: 'a secret of sixteen' }")
        let (cookie, backend) = try session(gateway)
        for _ in 0..<6 { #expect(try gateway.connect().get(page, fields: cookie)["set-cookie"] == nil) }
        let response = try gateway.connect().get(fields: cookie)
        #expect(response.text == backend && response["set-cookie"] == nil)
    }

    @Test func aRefusedConnectionMovesTheRequestButNotTheSession() throws {
        let gateway = try gateway("sticky: { secret: 'a secret of sixteen' }")
        let (cookie, backend) = try session(gateway)
        (backend == "one" ? first : second).stop()
        let response = try gateway.connect().get(fields: cookie)
        #expect(response.status == 200 && response.text != backend && response["set-cookie"] == nil)
    }

    @Test(arguments: [
        ("", "one"), ("retryPolicy: { statuses: [503] }", "two"), ("ejection: { countsAsDown: true }", "two"),
    ])
    func aMaintenancePageIsNotRetriedAtTheBackup(settings: String, expected: String) throws {
        let gateway = try gateway(hasBackup: true, settings)
        #expect(try gateway.connect().get("/maintenance").text == expected)
    }

    @Test func aRestartEndsAnEjectionButAllowsTheNext() throws {
        let gateway = try gateway(hasBackup: true, "ejection: { consecutiveFailures: 1, time: '5m' }")
        let key = BackendKey(upstream: "main", address: first.address)
        for _ in 0..<2 {
            #expect(try gateway.connect().get("/broken").text == "one")
            #expect(try gateway.connect().get().text == "two")
            gateway.registry.recordStopped(key, at: .now())
            gateway.registry.runtime(key)?.counters.pointee.stopAvoiding()
        }
    }
}
