import Configuration
import Model
import Posix
import Synchronization
import Testing

@testable import GatewayTestKit

/// Retries of gRPC calls based on their `grpc-status`.
@Suite struct GRPCRetryTests {
    /// Creates backends that share one call counter. The first `failures` calls fail, whichever backend receives them.
    private final class FailingService: Sendable {
        let calls = Atomic(0)

        func backend(_ status: String, failures: Int, failsAfterBody: Bool) throws -> TestBackend {
            try TestBackend { socket, _ in
                let server = try HTTP2TestPeer(serving: socket)
                while true {
                    let request = try server.readRequest()
                    let fails = self.calls.add(1, ordering: .relaxed).newValue <= failures
                    let (type, result) = (("content-type", "application/grpc"), ("grpc-status", fails ? status : "0"))
                    if fails, !failsAfterBody {
                        try server.sendHead(to: request, [type, result], ends: true)
                    } else {
                        try server.sendHead(to: request, [type])
                        try server.sendBody(to: request, request.body, ends: false)
                        try server.send(HTTP2TestPeer.trailersFrame([result], on: request.stream))
                    }
                }
            }
        }
    }

    private static func configuration(_ backends: [SocketAddress], upstream: String, route: String) -> [UInt8] {
        Array(
            """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "main", retryPolicy: { \(route) } }],
              upstreams: [{ name: "main", backends: \(backends.map(\.description)), protocol: "http2",
                health: { type: "none" }, retryPolicy: { \(upstream) } }] }
            """.utf8)
    }

    /// Returns the gRPC status that the client receives and the number of attempts that reached a backend.
    private static func call(
        failingWith status: String = "14", failures: Int = 1, failsAfterBody: Bool = false, pieces: Int = 1,
        upstream: String = "grpcStatuses: ['UNAVAILABLE']", route: String = ""
    ) throws -> (String?, Int) {
        let service = FailingService()
        let backends = try (0..<2).map { _ in
            try service.backend(status, failures: failures, failsAfterBody: failsAfterBody)
        }
        let text = configuration(backends.map(\.address), upstream: upstream, route: route)
        let gateway = try TestGateway(GatewayConfiguration.load(text, file: "g", as: .new).value, acceptsHTTP2: true)
        defer { withExtendedLifetime((gateway, backends)) {} }
        let client = try HTTP2TestPeer(gateway)
        let piece = [UInt8](repeating: 7, count: 1000)
        try client.sendRequest(
            1, HTTP2TestPeer.post("/a.B/C", [("te", "trailers"), ("content-type", "application/grpc")]), ends: false)
        var window = 65_535
        for number in 1...pieces {
            if window < piece.count { window += Int(try client.next(.windowUpdate, on: 1).number(at: 0)) }
            window -= piece.count
            try client.send(
                HTTP2TestPeer.Frame(.data, flags: number == pieces ? HTTP2TestPeer.endStream : 0, stream: 1, piece))
        }
        let response = try client.readResponse(1)
        let result = (response.fields + response.trailers).first { $0.name == "grpc-status" }?.value
        if result == "0" { #expect(response.body == [UInt8](repeating: 7, count: pieces * piece.count)) }
        return (result, service.calls.load(ordering: .relaxed))
    }

    @Test func retriesListedStatusOnAnotherBackend() throws { #expect(try Self.call() == ("0", 2)) }

    @Test func retriesNoStatusByDefault() throws { #expect(try Self.call(upstream: "") == ("14", 1)) }

    @Test(arguments: ["8", "5", "140", "x", ""])
    func forwardsUnlistedStatuses(status: String) throws { #expect(try Self.call(failingWith: status) == (status, 1)) }

    @Test func forwardsStatusOfLastAttempt() throws { #expect(try Self.call(failures: 2) == ("14", 2)) }

    @Test func doesNotRetryAfterResponseHasStarted() throws {
        #expect(try Self.call(failsAfterBody: true) == ("14", 1))
    }

    @Test func doesNotRetryCallWithLargeBody() throws {
        #expect(try Self.call(pieces: 60) == ("0", 2))
        #expect(try Self.call(pieces: 400) == ("14", 1))
    }

    @Test func routeOverridesUpstreamStatuses() throws {
        #expect(try Self.call(route: "grpcStatuses: []") == ("14", 1))
        #expect(try Self.call(failingWith: "8", route: "grpcStatuses: ['RESOURCE_EXHAUSTED']") == ("0", 2))
    }
}
