import Model
import Testing
import gwnode

@Suite struct RequestFormatterTests {
    @Test func explainsARequestAndEscapesTheClientsText() {
        var request = RequestDocument(time: "T", node: "gw1", client: "10.0.0.1", protocol: "HTTP/1.1")
        (request.method, request.host, request.path) = ("GET", "a.test", "/\u{1b}[2J")
        (request.status, request.failed, request.seconds, request.route) = (502, true, 1.5, "shop")
        (request.reason, request.detail) = ("connect-failed", "the backend cannot be reached")
        var attempt = RequestDocument.Attempt(backend: "10.0.0.7:443", result: "not-secured")
        (attempt.detail, attempt.seconds) = ("its certificate expired", 0.0123)
        (request.attempts, request.attemptCount, request.timing.connect) = ([attempt, attempt], 2, 0.0123)
        let expected = """
            T 502 GET a.test/\\u{1b}[2J 1.5 s
                connect-failed: the backend cannot be reached
                route shop, client 10.0.0.1, node gw1
                2 attempts at 10.0.0.7:443: not-secured, 24.6 ms: its certificate expired
                time: connect 12.3 ms

            """
        #expect(RequestFormatter.text(request, coloured: false) == expected)
    }
}
