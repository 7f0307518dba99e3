import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Who sends 100 Continue, and which timeout applies while a client waits for it.
@Suite struct ExpectContinueFlowTests {
    private static let request =
        "POST / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n"

    private static func gateway(_ backend: TestBackend, response: Nanoseconds, body: Nanoseconds) throws -> TestGateway
    {
        try TestGateway(
            [backend.address],
            timeouts: UpstreamTimeouts(connect: .seconds(20), response: response, idle: .seconds(20)),
            clients: ClientPolicy(timeouts: ClientTimeouts(requestBody: body)))
    }

    /// Java's client and botocore wait for it, and not every backend would send it.
    @Test(arguments: [(true, 200), (false, 503)])
    func emptyUploadGetsOneContinueFromTheGateway(isUp: Bool, status: Int) throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway(TestGateway.configuration([backend.address]), isUsable: { _ in isUp })
        let client = try gateway.connect()
        for _ in 0..<2 {
            try client.send("PUT / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n")
            #expect(try [client.readMessage().status, client.readMessage().status] == [100, status])
        }
        #expect(backend.requests.allSatisfy { $0["Expect"] == nil })
    }

    @Test func backendThatSendsNoContinueCauses504() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let gateway = try Self.gateway(backend, response: .milliseconds(200), body: .milliseconds(100))
        let client = try gateway.connect()
        try client.send(Self.request)
        #expect(try client.readMessage().status == 504)
        #expect(gateway.failures(backend.address) == 1)
    }

    @Test func clientThatSendsNoBodyAfterContinueGets408() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send("HTTP/1.1 103 Early Hints\r\n\r\n")
            try socket.send("HTTP/1.1 100 Continue\r\n\r\n")
            _ = try socket.readToEnd()
        }
        let gateway = try Self.gateway(backend, response: .seconds(20), body: .milliseconds(100))
        let client = try gateway.connect()
        try client.send(Self.request)
        #expect(try client.readMessage().status == 103)
        #expect(try client.readMessage().status == 100)
        #expect(try client.readMessage().status == 408)
        #expect(gateway.failures(backend.address) == 0)
    }

    @Test func clientThatStartsBodyEarlyAndStallsGets408() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let gateway = try Self.gateway(backend, response: .seconds(20), body: .milliseconds(100))
        let client = try gateway.connect()
        try client.send(Self.request + "hel")
        #expect(try client.readMessage().status == 408)
    }
}
