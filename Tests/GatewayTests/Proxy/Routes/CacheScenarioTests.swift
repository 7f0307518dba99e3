import Gateway
import Posix
import Testing

/// The rules of RFC 9111 and RFC 5861 for a response that is already cached, section by section, tested through a real
/// worker.
@Suite struct CacheScenarioTests {
    struct Step: Sendable {
        var method = "GET"
        var fields: [String] = []
        /// The backend's response, or nil if the request must not reach the backend.
        var backend: String?
        /// Field lines that the backend must receive.
        var told: [String] = []
        var status = 200
        var text = "old"
        /// Field lines that the client must receive. `clientLacks` lists field names that must be absent.
        var gets: [String] = []
        var lacks: [String] = []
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
    private static let brief = "Cache-Control: max-age=1"
    private static let new = "200 OK\r\n\(fresh)\r\nContent-Length: 3\r\n\r\nnew"
    private static let busy = "503 Busy\r\nContent-Length: 4\r\n\r\nbusy"
    private static let done = "200 OK\r\nContent-Length: 2\r\n\r\nok"
    private static let failure = Step(backend: busy, status: 503, text: "busy")

    static let courses: [CacheScenario] = [
        CacheScenario(
            section: "9111 3.1",
            fields: "\(fresh)\r\nX-Own: 1\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: timeout=9",
            steps: [Step(gets: ["X-Own: 1"], lacks: ["X-Hop", "Keep-Alive"])], isStale: false),
        CacheScenario(
            section: "9111 3.2, 4.3.4", fields: "\(brief)\r\nETag: \"a\"\r\nX-Kept: 1\r\nX-Changed: 1",
            steps: [
                Step(
                    backend: "304 Same\r\n\(fresh)\r\nX-Changed: 2\r\nContent-Length: 0\r\n\r\n",
                    gets: ["X-Kept: 1", "X-Changed: 2"]),
                Step(gets: ["X-Kept: 1", "X-Changed: 2", "Content-Length: 3"]),
            ]),
        CacheScenario(section: "9111 4", fields: fresh, steps: [Step(method: "HEAD", text: "")], isStale: false),
        CacheScenario(section: "9111 4.2.4", fields: brief, steps: [failure]),
        CacheScenario(
            section: "9111 4.3.1, 4.3.3", fields: "\(brief)\r\nETag: \"a\"\r\nLast-Modified: \(modified)",
            steps: [
                Step(backend: new, told: ["If-None-Match: \"a\"", "If-Modified-Since: \(modified)"], text: "new"),
                Step(text: "new", lacks: ["ETag"]),
            ]),
        CacheScenario(
            section: "9111 4.3.2", fields: "\(fresh)\r\nETag: \"a\"\r\nLast-Modified: \(modified)",
            steps: [
                Step(fields: ["If-None-Match: W/\"a\""], status: 304, text: ""),
                Step(fields: ["If-Modified-Since: \(modified)"], status: 304, text: ""),
                Step(fields: ["If-None-Match: \"b\"", "If-Modified-Since: \(modified)"]),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.3.5", fields: "\(brief)\r\nETag: \"a\"",
            steps: [
                Step(
                    method: "HEAD", backend: "200 OK\r\n\(fresh)\r\nETag: \"b\"\r\nContent-Length: 3\r\n\r\n", text: ""),
                Step(backend: new, text: "new"),
            ]),
        CacheScenario(
            section: "9111 4.4", fields: fresh,
            steps: [
                Step(method: "DELETE", backend: busy, status: 503, text: "busy"), Step(),
                Step(method: "OPTIONS", backend: done, text: "ok"), Step(),
                Step(method: "DELETE", backend: done, text: "ok"), Step(backend: new, text: "new"),
            ], isStale: false),
        CacheScenario(
            section: "9111 4.4, 5.3", fields: "Expires: Fri, 31 Dec 9999 23:59:59 GMT",
            steps: [Step(), Step(method: "DELETE", backend: done, text: "ok"), Step(backend: new, text: "new")],
            isStale: false),
        CacheScenario(section: "9111 5.2.2.2", fields: "\(brief), must-revalidate, stale-if-error=600", steps: [failure]),
        CacheScenario(
            section: "9111 5.2.2.8",
            fields: "\(brief), proxy-revalidate, stale-while-revalidate=600, stale-if-error=600",
            steps: [failure]),
        CacheScenario(
            section: "5861 3", fields: "\(brief), stale-while-revalidate=0", steps: [Step(backend: new, text: "new")]),
        CacheScenario(section: "5861 4", fields: "\(brief), stale-if-error=600", steps: [Step(backend: busy)]),
        CacheScenario(
            section: "5861 4", fields: "\(brief), stale-if-error=600\r\nX-Is: gone",
            steps: [Step(backend: "404 Gone\r\nContent-Length: 4\r\n\r\ngone", status: 404, text: "gone")]),
    ]

    @Test(arguments: courses) func asTheTextSays(course: CacheScenario) throws {
        let first = "200 OK\r\n\(course.fields)\r\nContent-Length: 3\r\n\r\nold"
        let (answers, numbers) = ([first] + course.steps.compactMap(\.backend), CacheFlowTests.RequestCounter())
        let backend = try TestBackend(answering: { _ in "HTTP/1.1 \(answers[min(numbers.next(), answers.count) - 1])" })
        let gateway = try CacheFlowTests.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get()["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
        // The only way to make the response stale is to wait.
        let end = Instant.now() + .milliseconds(1100)
        if course.isStale { _ = gateway.wait { Instant.now() > end } }
        for step in course.steps {
            let before = backend.requests.count
            try client.send(
                "\(step.method) / HTTP/1.1\r\nHost: test\r\n\(step.fields.map { "\($0)\r\n" }.joined())\r\n")
            let response = try client.message(hasBody: step.method != "HEAD" && step.status != 304)
            #expect(response.status == step.status && response.text == step.text)
            #expect(backend.requests.count - before == (step.backend == nil ? 0 : 1))
            #expect(Set(step.told).isSubset(of: backend.requests.last?.fields ?? []))
            #expect(Set(step.gets).isSubset(of: response.fields) && step.lacks.allSatisfy { response[$0] == nil })
        }
    }

    /// RFC 5861 section 3. `PeerCacheTests` shows that the first client does not wait either.
    @Test func othersGetTheStaleAnswerWhileItIsRevalidated() throws {
        let backend = try TestBackend { wire, backend in
            backend.record(try wire.message())
            try wire.send(
                "HTTP/1.1 200 OK\r\n\(Self.brief), stale-while-revalidate=600\r\nContent-Length: 3\r\n\r\nold")
            backend.record(try wire.message())
            if backend.waitForGo() { try wire.send("HTTP/1.1 \(Self.new)") }
        }
        let gateway = try CacheFlowTests.gateway(backend)
        let (first, second) = try (gateway.connect(), gateway.connect())
        #expect(try first.get().text == "old")
        let end = Instant.now() + .milliseconds(1100)
        _ = gateway.wait { Instant.now() > end }
        try first.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 2 })
        #expect(try second.get().text == "old")
        backend.go()
        #expect(try first.message().text == "new" && second.get().text == "new")
    }
}
