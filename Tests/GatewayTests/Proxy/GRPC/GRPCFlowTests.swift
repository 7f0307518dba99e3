import Gateway
import Posix
import Testing

/// How a worker handles gRPC calls, regardless of the HTTP version that they arrive over.
@Suite struct GRPCFlowTests {
    private static let fields = ["TE: trailers", "Content-Type: application/grpc"]

    @Test(arguments: [
        (400, 13), (401, 16), (403, 7), (404, 12), (409, 2), (429, 8), (500, 2), (502, 14), (503, 14), (504, 14),
    ])
    func ownErrorsAreTheStatusOfTheCall(status: Int, code: Int) throws {
        let bench = try RouteHarness([Route(paths: ["/"], action: .respond(RouteResponse(status: status)))])
        let answer = try bench.ask("/a.B/C", method: "POST", fields: Self.fields)
        #expect(answer.status == 200 && answer["grpc-status"] == "\(code)")
        #expect(answer["Content-Type"] == "application/grpc" && answer["Content-Length"] == "0")
        #expect(answer["grpc-message"] == "the gateway answers this itself")
        #expect(try bench.ask("/").status == status, "others are answered as ever")
    }

    @Test func whatIsNoErrorIsNoStatusEither() throws {
        let bench = try RouteHarness([Route(paths: ["/"], action: .respond(RouteResponse(body: .of("well"))))])
        let answer = try bench.ask("/", method: "POST", fields: Self.fields)
        #expect(answer.text == "well" && answer["grpc-status"] == nil)
    }

    @Test func errorsOfBackendsNameTheUpstreamAndNoPageTakesTheirPlace() throws {
        let page = ErrorPage(statuses: 500...599, body: .of("<h1>Back soon</h1>"), type: "text/html")
        let closed = try TestBackend { $1.record(try $0.message()) }
        let bench = try RouteHarness(
            [Route(paths: ["/"], action: .upstream("gone"), behavior: RouteBehavior(errors: [page]))],
            others: [("gone", closed)])
        let answer = try bench.ask("/", method: "POST", fields: Self.fields)
        #expect(answer["grpc-status"] == "14" && answer.body.isEmpty)
        #expect(
            answer["grpc-message"] == "the backend closed the connection without a response: upstream gone")
    }

    @Test func theClientsTimeoutEndsTheCall() throws {
        let silent = try TestBackend { wire, _ in _ = try wire.rest() }
        let bench = try RouteHarness([Route(path: "/", upstream: "silent")], others: [("silent", silent)])
        let answer = try bench.ask("/", method: "POST", fields: Self.fields + ["grpc-timeout: 20m"])
        #expect(answer["grpc-status"] == "4", "the call's deadline was exceeded")
    }

    @Test func aCallThatIsCutShortEndsWithAStatus() throws {
        let backend = try TestBackend { wire, _ in
            _ = try wire.message()
            try wire.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
        }
        let client = try HTTP2TestPeer(try TestGateway([backend.address], takesHTTP2: true))
        try client.request(1, HTTP2TestPeer.post("/", [("te", "trailers"), ("content-type", "application/grpc")]))
        let call = try client.response(1)
        #expect(call.text == "a" && call.reset == nil)
        #expect(call.trailers.map(\.name) == ["grpc-status", "grpc-message"] && call.trailers.first?.value == "14")
        try client.request(3, HTTP2TestPeer.post())
        #expect(try client.response(3).reset == 2, "other responses have no status that could show it")
    }

    /// Unlike other clients, a gRPC client may stay silent for a long time before its request body is complete.
    @Test func eitherSideMayBeSilentWhileTheOtherSpeaks() throws {
        let backend = try TestBackend { wire, backend in
            _ = try wire.bytes(through: "\r\n\r\n")
            try wire.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
            guard backend.waitForGo() else { return }
            _ = try wire.bytes(through: "0\r\n\r\n")
            try wire.send("1\r\nb\r\n0\r\ngrpc-status: 0\r\n\r\n")
        }
        let timeouts = ClientTimeouts(requestBody: .milliseconds(20), minimumRate: 1_000_000)
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let begin = "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n"
        let caller = try gateway.connect()
        try caller.send(begin + Self.fields.map { "\($0)\r\n" }.joined() + "\r\n")
        _ = try caller.bytes(through: "1\r\na\r\n")
        // This plain request goes silent later than the call, so its timeout shows that the call has outlived the
        // limit.
        let other = try gateway.connect()
        try other.send(begin + "\r\n")
        // The response is truncated, or is a 408 if the backend has not started it by then.
        let answer = try? other.message()
        #expect(answer == nil || answer?.status == 408)
        backend.go()
        try caller.send("0\r\n\r\n")
        #expect(try caller.bytes(through: "grpc-status: 0\r\n\r\n").starts(with: "1\r\nb".utf8))
    }
}
