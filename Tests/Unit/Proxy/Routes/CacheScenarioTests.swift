import Posix
import Testing

@testable import GatewayTestKit

/// The rules of RFC 9111 and RFC 5861 for a response that is already cached, section by section, tested through a real
/// worker.
@Suite struct CacheScenarioTests {
    struct Step: Sendable {
        var method = "GET"
        var fields: [String] = []
        /// The backend's response, or nil if the request must not reach the backend.
        var backendResponse: String?
        /// Field lines that the backend must receive.
        var backendReceives: [String] = []
        var status = 200
        var text = "old"
        /// Field lines that the client must receive. `clientLacks` lists field names that must be absent.
        var clientReceives: [String] = []
        var clientLacks: [String] = []
    }

    struct CacheScenario: Sendable, CustomTestStringConvertible {
        let section: String
        /// The fields of the first response, which is fresh for one second unless they say otherwise.
        let fields: String
        let steps: [Step]
        var isStale = true

        var testDescription: String { "\(section): \(fields)" }
    }

    private static let modified = "Sun, 06 Nov 1994 08:49:37 GMT"
    private static let fresh = "Cache-Control: max-age=600"
    private static let shortLived = "Cache-Control: max-age=1"
    private static let new = "200 OK\r\n\(fresh)\r\nContent-Length: 3\r\n\r\nnew"
    private static let busy = "503 Busy\r\nContent-Length: 4\r\n\r\nbusy"
    private static let done = "200 OK\r\nContent-Length: 2\r\n\r\nok"
    private static let failure = Step(backendResponse: busy, status: 503, text: "busy")

    static let scenarios: [CacheScenario] = [
        CacheScenario(
            section: "9111 3.1",
            fields: "\(fresh)\r\nX-Own: 1\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: timeout=9",
            steps: [Step(clientReceives: ["X-Own: 1"], clientLacks: ["X-Hop", "Keep-Alive"])], isStale: false),
        CacheScenario(
            section: "9111 3.2, 4.3.4", fields: "\(shortLived)\r\nETag: \"a\"\r\nX-Kept: 1\r\nX-Changed: 1",
            steps: [
                Step(
                    backendResponse: "304 Same\r\n\(fresh)\r\nX-Changed: 2\r\nContent-Length: 0\r\n\r\n",
                    clientReceives: ["X-Kept: 1", "X-Changed: 2"]),
                Step(clientReceives: ["X-Kept: 1", "X-Changed: 2", "Content-Length: 3"]),
            ]),
        CacheScenario(section: "9111 4", fields: fresh, steps: [Step(method: "HEAD", text: "")], isStale: false),
        CacheScenario(section: "9111 4.2.4", fields: shortLived, steps: [failure]),
        CacheScenario(
            section: "9111 4.3.1, 4.3.3", fields: "\(shortLived)\r\nETag: \"a\"\r\nLast-Modified: \(modified)",
            steps: [
                Step(
                    backendResponse: new, backendReceives: ["If-None-Match: \"a\"", "If-Modified-Since: \(modified)"],
                    text: "new"),
                Step(text: "new", clientLacks: ["ETag"]),
            ]),
        CacheScenario(
            section: "9111 4.3.2", fields: "\(fresh)\r\nETag: \"a\"\r\nLast-Modified: \(modified)",
            steps: [
                Step(fields: ["If-None-Match: W/\"a\""], status: 304, text: ""),
                Step(fields: ["If-Modified-Since: \(modified)"], status: 304, text: ""),
                Step(fields: ["If-None-Match: \"b\"", "If-Modified-Since: \(modified)"]),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.3.5", fields: "\(shortLived)\r\nETag: \"a\"",
            steps: [
                Step(
                    method: "HEAD",
                    backendResponse: "200 OK\r\nCache-Control: private\r\nETag: \"b\"\r\nContent-Length: 3\r\n\r\n",
                    text: ""),
                Step(backendResponse: new, text: "new"),
            ]),
        CacheScenario(
            section: "9111 5.2.2.4", fields: "Cache-Control: no-cache, max-age=600\r\nETag: \"a\"",
            steps: [
                Step(backendResponse: "304 Same\r\n\r\n", backendReceives: ["If-None-Match: \"a\""]),
                Step(backendResponse: "304 Same\r\n\r\n"), failure, Step(backendResponse: new, text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.1, 4.3.4", fields: "Cache-Control: no-cache\r\nETag: \"a\"",
            steps: [
                Step(fields: ["X-User: anna"], backendResponse: "304 Same\r\n\(fresh)\r\nVary: X-User\r\n\r\n"),
                Step(fields: ["X-User: anna"]), Step(fields: ["X-User: bob"], backendResponse: new, text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.3.4, 5.1", fields: "Cache-Control: no-cache\r\nETag: \"a\"",
            steps: [
                Step(backendResponse: "304 Same\r\n\(fresh)\r\nAge: 600\r\n\r\n"),
                Step(backendResponse: "304 Other\r\n\(fresh)\r\nETag: \"b\"\r\n\r\n", clientReceives: ["ETag: \"a\""]),
                Step(backendResponse: new, text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.3.2", fields: "Cache-Control: no-cache\r\nETag: \"a\"",
            steps: [
                Step(
                    fields: ["If-None-Match: \"b\""], backendResponse: "304 Same\r\nETag: \"b\"\r\n\r\n",
                    backendReceives: ["If-None-Match: \"b\""], status: 304, text: "")
            ], isStale: false),
        CacheScenario(
            section: "9111 4.3.3", fields: "Cache-Control: max-age=0, stale-if-error=600",
            steps: [
                Step(backendResponse: "404 Gone\r\nContent-Length: 4\r\n\r\ngone", status: 404, text: "gone"), failure,
                Step(backendResponse: new, text: "new"), Step(text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.4", fields: fresh,
            steps: [
                Step(method: "DELETE", backendResponse: busy, status: 503, text: "busy"), Step(),
                Step(method: "OPTIONS", backendResponse: done, text: "ok"), Step(),
                Step(method: "DELETE", backendResponse: done, text: "ok"), Step(backendResponse: new, text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.4, 5.3", fields: "Expires: Fri, 31 Dec 9999 23:59:59 GMT",
            steps: [
                Step(), Step(method: "DELETE", backendResponse: done, text: "ok"),
                Step(backendResponse: new, text: "new"),
            ],
            isStale: false),
        CacheScenario(
            section: "9111 5.2.2.2", fields: "\(shortLived), must-revalidate, stale-if-error=600", steps: [failure]),
        CacheScenario(
            section: "9111 5.2.2.8",
            fields: "\(shortLived), proxy-revalidate, stale-while-revalidate=600, stale-if-error=600",
            steps: [failure]),
        CacheScenario(
            section: "5861 3", fields: "\(shortLived), stale-while-revalidate=0",
            steps: [Step(backendResponse: new, text: "new")]),
        CacheScenario(
            section: "5861 4", fields: "\(shortLived), stale-if-error=600", steps: [Step(backendResponse: busy)]),
        CacheScenario(
            section: "5861 4", fields: "\(shortLived), stale-if-error=600\r\nX-Is: gone",
            steps: [Step(backendResponse: "404 Gone\r\nContent-Length: 4\r\n\r\ngone", status: 404, text: "gone")]),
    ]

    @Test(arguments: scenarios) func conformsToRFC(scenario: CacheScenario) throws {
        let first = "200 OK\r\n\(scenario.fields)\r\nContent-Length: 3\r\n\r\nold"
        let (responses, counter) = (
            [first] + scenario.steps.compactMap(\.backendResponse), CacheFlowTests.RequestCounter()
        )
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 \(responses[min(counter.next(), responses.count) - 1])"
        })
        let gateway = try CacheFlowTests.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get()["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
        // The only way to make the response stale is to wait.
        let staleAt = Instant.now() + .milliseconds(1100)
        if scenario.isStale { _ = gateway.wait { Instant.now() > staleAt } }
        for step in scenario.steps {
            let before = backend.requests.count
            try client.send(
                "\(step.method) / HTTP/1.1\r\nHost: test\r\n\(step.fields.map { "\($0)\r\n" }.joined())\r\n")
            let response = try client.readMessage(hasBody: step.method != "HEAD" && step.status != 304)
            #expect(response.status == step.status && response.text == step.text)
            #expect(backend.requests.count - before == (step.backendResponse == nil ? 0 : 1))
            #expect(Set(step.backendReceives).isSubset(of: backend.requests.last?.fields ?? []))
            #expect(
                Set(step.clientReceives).isSubset(of: response.fields)
                    && step.clientLacks.allSatisfy { response[$0] == nil })
        }
    }

    /// RFC 5861 section 3.
    @Test func servesStaleResponseDuringRevalidation() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send(
                "HTTP/1.1 200 OK\r\n\(Self.shortLived), stale-while-revalidate=600\r\nContent-Length: 3\r\n\r\nold")
            backend.record(try socket.readMessage())
            if backend.waitForRelease() { try socket.send("HTTP/1.1 \(Self.new)") }
        }
        let gateway = try CacheFlowTests.gateway(backend)
        let (first, second) = try (gateway.connect(), gateway.connect())
        #expect(try first.get().text == "old")
        let staleAt = Instant.now() + .milliseconds(1100)
        _ = gateway.wait { Instant.now() > staleAt }
        #expect(try first.get().text == "old")
        #expect(gateway.wait { backend.requests.count == 2 })
        #expect(try second.get().text == "old")
        backend.release()
        try gateway.poll { try first.get().text == "new" }
        #expect(backend.requests.count == 2)
    }
}
