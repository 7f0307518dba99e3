import Model
import Posix
import Testing

@testable import GatewayTestKit

/// How a worker handles gRPC calls, regardless of the HTTP version that they arrive over.
@Suite struct GRPCFlowTests {
    private static let fields = ["TE: trailers", "Content-Type: application/grpc"]

    @Test(arguments: [
        (400, 13), (401, 16), (403, 7), (404, 12), (408, 14), (409, 2), (413, 8), (429, 8), (431, 8), (500, 2),
        (502, 14), (503, 14), (504, 14),
    ])
    func localErrorsMapToGRPCStatus(status: Int, code: Int) throws {
        let harness = try RouteHarness([Route(paths: ["/"], action: .respond(FixedRouteResponse(status: status)))])
        let response = try harness.request("/a.B/C", method: "POST", fields: Self.fields)
        #expect(response.status == 200 && response["grpc-status"] == "\(code)")
        #expect(response["Content-Type"] == "application/grpc" && response["Content-Length"] == "0")
        #expect(response["grpc-message"] == "the gateway answers this itself")
        #expect(try harness.request("/").status == status, "others are answered as ever")
    }

    @Test func successfulLocalResponseHasNoGRPCStatus() throws {
        let harness = try RouteHarness([
            Route(paths: ["/"], action: .respond(FixedRouteResponse(body: .parsed("well"))))
        ])
        let response = try harness.request("/", method: "POST", fields: Self.fields)
        #expect(response.text == "well" && response["grpc-status"] == nil)
    }

    @Test func backendErrorNamesTheUpstreamAndSkipsErrorPages() throws {
        let page = ErrorPage(statuses: 500...599, body: .parsed("<h1>Back soon</h1>"), type: "text/html")
        let closed = try TestBackend { $1.record(try $0.readMessage()) }
        let harness = try RouteHarness(
            [Route(paths: ["/"], action: .upstream("gone"), behavior: RouteBehavior(errors: [page]))],
            others: [("gone", closed)])
        let response = try harness.request("/", method: "POST", fields: Self.fields)
        #expect(response["grpc-status"] == "14" && response.body.isEmpty)
        #expect(
            response["grpc-message"] == "the backend closed the connection without a response")
    }

    @Test func grpcTimeoutEndsTheCall() throws {
        let silent = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let harness = try RouteHarness([Route(path: "/", upstream: "silent")], others: [("silent", silent)])
        let response = try harness.request("/", method: "POST", fields: Self.fields + ["grpc-timeout: 20m"])
        #expect(response["grpc-status"] == "4", "the call's deadline was exceeded")
    }

    @Test func truncatedCallEndsWithGRPCStatus() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
        }
        let client = try HTTP2TestPeer(try TestGateway([backend.address], acceptsHTTP2: true))
        try client.sendRequest(1, HTTP2TestPeer.post("/", [("te", "trailers"), ("content-type", "application/grpc")]))
        let call = try client.readResponse(1)
        #expect(call.text == "a" && call.reset == nil)
        #expect(call.trailers.map(\.name) == ["grpc-status", "grpc-message"] && call.trailers.first?.value == "14")
        try client.sendRequest(3, HTTP2TestPeer.post())
        #expect(try client.readResponse(3).reset == 2, "other responses have no status that could show it")
    }

    /// Unlike other clients, a gRPC client may stay silent for a long time before its request body is complete.
    @Test func streamingCallIsExemptFromRequestBodyTimeout() throws {
        let backend = try TestBackend { socket, backend in
            let head = String(decoding: try socket.readBytes(through: "\r\n\r\n"), as: UTF8.self)
            if head.contains("grpc") {
                try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
            }
            guard backend.waitForRelease() else { return }
            _ = try socket.readBytes(through: "0\r\n\r\n")
            try socket.send("1\r\nb\r\n0\r\ngrpc-status: 0\r\n\r\n")
        }
        let timeouts = ClientTimeouts(requestBody: .milliseconds(20), minimumRate: 1_000_000)
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let headStart = "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n"
        let caller = try gateway.connect()
        try caller.send(headStart + Self.fields.map { "\($0)\r\n" }.joined() + "\r\n")
        _ = try caller.readBytes(through: "1\r\na\r\n")
        // This plain request goes silent later than the call, so its timeout shows that the call has outlived the
        // limit.
        let other = try gateway.connect()
        try other.send(headStart + "\r\n")
        #expect(try other.readMessage().status == 408)
        backend.release()
        try caller.send("0\r\n\r\n")
        #expect(try caller.readBytes(through: "grpc-status: 0\r\n\r\n").starts(with: "1\r\nb".utf8))
    }
}
