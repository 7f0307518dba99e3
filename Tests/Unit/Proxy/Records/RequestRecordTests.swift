import HTTP
import Model
import Ports
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

extension TestGateway {
    func answer(_ parameters: [String: String] = [:], after: UInt64? = nil, parts: [String]? = nil) throws
        -> NodeRequests
    {
        pool.recentRequests.answer(try RequestQuery(parameters, parts: parts), after: after, on: "gw1")
    }

    /// Makes the gateway record matching successful requests from now on, and returns the position before them.
    func follow(_ filter: [String: String] = [:]) throws -> UInt64 {
        let query = try RequestQuery(filter.merging(["follow": ""]) { $1 })
        return pool.recentRequests.answer(query, after: nil, on: "gw1", at: .now() + .seconds(3600)).last
    }

    /// Waits for `count` records, because a client can have its response before the request has ended.
    func records(_ count: Int, _ parameters: [String: String] = [:], after: UInt64? = nil) throws -> [RequestDocument] {
        try poll { try answer(parameters, after: after).requests.count >= count }
        let requests = try answer(parameters, after: after).requests
        try #require(requests.count == count)
        return requests
    }
}

/// What a real worker records about requests.
@Suite struct RequestRecordTests {
    @Test func keepsOnlyFailedRequestsWhileNobodyFollows() throws {
        let harness = try RouteHarness(file: "{ name: 'shop', path: '/shop', upstream: 'main' }")
        let start = try harness.gateway.answer().last
        #expect(try harness.request("/shop").status == 200)
        let response = try harness.request("/other?page=2", fields: ["X-Forwarded-For: 192.0.2.7"])
        let record = try harness.gateway.records(1, after: start)[0]
        #expect(record.status == 404 && record.failed && record.reason == "no-route" && record.route == nil)
        #expect(record.method == "GET" && record.host == "shop.test" && record.path == "/other" && record.query == nil)
        #expect(record.client == "192.0.2.7" && record.id != nil && record.id == response["X-Request-Id"])
        #expect(record.attempts.isEmpty && record.bytesSent > 0)
    }

    @Test func listsEveryAttempt() throws {
        let (dead, healthy) = (freeAddress(), try TestBackend(named: "well"))
        let gateway = try TestGateway([dead, healthy.address])
        let start = try gateway.follow()
        let client = try gateway.connect()
        for _ in 0..<2 { #expect(try client.get().status == 200) }
        let record = try #require(try gateway.records(2, after: start).first { $0.attemptCount > 1 })
        #expect(record.attempts.map(\.backend) == ["\(dead)", "\(healthy.address)"])
        #expect(record.attempts.map(\.result) == ["connect-refused", "responded"] && record.attempts[1].status == 200)
        #expect(!record.failed && record.route == "* /" && record.upstream == "main")
        let phases: [Double] = [\RequestDocument.Timing.gateway, \.retries, \.connect, \.backend, \.transfer].map {
            record.timing[keyPath: $0]
        }
        #expect(abs(phases.reduce(0, +) - record.seconds) < 0.000_01)
    }

    @Test func chargesAHangingBackendWithTheTime() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        var timeouts = TestGateway.timeouts
        timeouts.response = .milliseconds(50)
        let gateway = try TestGateway([backend.address], timeouts: timeouts)
        #expect(try gateway.connect().get().status == 504)
        let record = try gateway.records(1)[0]
        #expect(record.reason == "response-timeout" && record.attempts.map(\.result) == ["response-timeout"])
        #expect(record.timing.backend >= 0.04 && record.timing.transfer == 0)
    }

    @Test func recordsBothSidesOfAHedge() throws {
        let slow = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let fast = try TestBackend(named: "fast")
        var configuration = TestGateway.configuration([slow.address, fast.address])
        configuration.upstreams[0].retry = RetryPolicy(hedgeDelay: .milliseconds(5))
        let gateway = try TestGateway(configuration)
        let start = try gateway.follow()
        #expect(try gateway.connect().get().text == "fast")
        let attempts = try gateway.records(1, after: start)[0].attempts
        #expect(attempts.map(\.backend) == ["\(slow.address)", "\(fast.address)"])
        #expect(attempts.map(\.result) == ["cancelled", "responded"] && attempts.map(\.hedged) == [false, true])
    }

    @Test func explainsRefusalsWithoutShowingCredentials() throws {
        let harness = try RouteHarness(
            file: "{ path: '/keyed', upstream: 'main', auth: ['key'] }, "
                + "{ path: '/limited', upstream: 'main', rateLimits: ['one'] }",
            "rateLimits: [{ name: 'one', requests: 1, per: '1h' }]")
        _ = try harness.request("/keyed")
        _ = try harness.request("/keyed?page=2&api_key=hunter2", fields: ["apikey: hunter2"])
        for _ in 0..<2 { _ = try harness.request("/limited") }
        let malformed = try harness.gateway.connect()
        try malformed.send("GET /bad?token=hunter2 HTTP/1.1\r\nAuthorization : hunter2\r\n\r\n")
        #expect(try malformed.readMessage().status == 400)
        let records = try harness.gateway.records(4, ["queries": "true"])
        #expect(records[0].detail == "the request has no credentials that the route accepts")
        #expect(records[1].detail == "the API key belongs to no consumer" && records[1].query == "page=2&api_key=***")
        #expect(records[2].reason == "rate-limited" && records[2].detail == "over the rate limit one")
        #expect(records[3].path == "/bad" && !"\(records)".contains("hunter2"))
    }

    @Test func masksCredentialsInEveryPartOfATarget() throws {
        let harness = try RouteHarness(file: "{ path: '/shop', upstream: 'main' }")
        let query = "%74oken=hunter2&a=1;pwd=hunter2&next=%2Fx%3Fkey%3Dhunter2&q=keyboard&&all"
        _ = try harness.request("/keys;v=2/a;jsessionid=hunter2/b?\(query)")
        let record = try harness.gateway.records(1, ["queries": "true"])[0]
        #expect(record.path == "/keys;v=2/a;jsessionid=***/b")
        #expect(record.query == "%74oken=***&a=***&next=***&q=keyboard&&all")
        let malformed = try harness.gateway.connect()
        try malformed.send("GET /back#access_token=hunter2 HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(try harness.gateway.records(2)[1].path == "/back")
    }

    @Test func keepsLongHeadsWithinBounds() throws {
        let harness = try RouteHarness(file: "{ path: '/shop', upstream: 'main' }")
        let long = String(repeating: "a", count: 3000)
        let client = try harness.gateway.connect()
        try client.send("GET /x HTTP/1.1\r\nCookie: \(long)\r\nHost: late.test\r\n\r\n")
        #expect(try client.readMessage().status == 404)
        let id = String(long.prefix(128))
        #expect(try harness.request("/\(long)?\(long)", fields: ["X-Request-Id: \(id)"])["X-Request-Id"] == id)
        let records = try harness.gateway.records(2, ["queries": ""])
        #expect(records[0].host == "late.test" && records[0].path == "/x")
        #expect(records[1].path?.count == 1024 && records[1].query?.count == 512 && records[1].id == id)
    }

    @Test func filtersSelectRequests() throws {
        let routes = "{ path: '/a', upstream: 'main' }, { host: 'b.test', path: '/b', upstream: 'main' }"
        let harness = try RouteHarness(file: routes, status: 500)
        let id = try #require(try harness.request("/a", fields: ["X-Forwarded-For: 10.1.2.3"])["X-Request-Id"])
        _ = try harness.request("/b", host: "b.test")
        _ = try harness.request("/c")
        _ = try harness.gateway.records(3)
        let cases: [([String: String], String)] = [
            (["status": "5xx"], "/a/b"), (["status": "200,404"], "/c"), (["route": "/a"], "/a"),
            (["route": "b.test/b"], "/b"), (["client": "10.0.0.0/8"], "/a"), (["id": String(id.prefix(12))], "/a"),
            (["reason": "no-route"], "/c"), (["upstream": "main", "limit": "1"], "/b"), (["consumer": "anna"], ""),
        ]
        for (parameters, paths) in cases {
            let found = try harness.gateway.answer(parameters).requests.compactMap(\.path).joined()
            #expect(found == paths, "\(parameters)")
        }
        #expect(try harness.gateway.answer(parts: ["shop"]).requests.isEmpty)
    }

    @Test func recordsOnlyTheSuccessesThatAFollowerWants() throws {
        let harness = try RouteHarness(
            file: "{ path: '/a', upstream: 'main', cache: true }, { path: '/b', upstream: 'main' }",
            responding: "Cache-Control: max-age=3600\r\nContent-Length: 0\r\n\r\n")
        let start = try harness.gateway.follow(["route": "/a"])
        for path in ["/b", "/a", "/a"] { _ = try harness.request(path) }
        #expect(try harness.gateway.records(2, after: start).map(\.cache) == ["miss", "hit"])
        let answer = try harness.gateway.answer(["limit": "1"], after: start)
        #expect(answer.missed == 1 && answer.last == start + 2)
        #expect(try harness.gateway.answer(after: answer.last).requests.isEmpty)
        #expect(try harness.gateway.answer().requests.isEmpty)
    }

    @Test func floodOfRefusalsDoesNotPushOutAServerError() throws {
        let harness = try RouteHarness(file: "{ path: '/a', upstream: 'main' }", status: 500)
        let start = try harness.gateway.answer().last
        _ = try harness.request("/a")
        for _ in 0..<500 { _ = try harness.request("/" + String(repeating: "x", count: 1100)) }
        try harness.gateway.poll { try harness.gateway.answer(["limit": "1"]).last == start + 501 }
        #expect(try harness.gateway.answer(["status": "500"], after: start).missed == 0)
        let answer = try harness.gateway.answer(["limit": "1000"], after: start)
        #expect(answer.requests.first?.status == 500)
        #expect(answer.missed > 0 && Int(answer.missed) + answer.requests.count == 501)
    }

    @Test func responsesCarryOneRequestID() throws {
        let routes = """
            { path: '/', upstream: 'main' }, { path: '/fixed', respond: { status: 200 } },
            { path: '/own', upstream: 'main', responseHeaders: { add: { 'X-Request-Id': 'own' } } },
            { path: '/none', upstream: 'main', responseHeaders: { remove: ['X-Request-Id'] } }
            """
        let harness = try RouteHarness(file: routes)
        #expect(try harness.request("/").all("X-Request-Id") == harness.lastBackendRequest?.all("X-Request-Id"))
        #expect(try harness.request("/fixed")["X-Request-Id"]?.count == 32)
        #expect(try harness.request("/own").all("X-Request-Id") == ["own"])
        #expect(try harness.request("/none")["X-Request-Id"] == nil)
        let quiet = try RouteHarness(file: routes, "tracing: { requestIdInResponses: false }")
        #expect(try quiet.request("/")["X-Request-Id"] == nil && quiet.request("/fixed")["X-Request-Id"] == nil)
    }

    @Test func backendsIDIsKeptButNotServedFromTheCache() throws {
        let harness = try RouteHarness(
            file: "{ path: '/', upstream: 'main', cache: true }",
            responding: "x-request-id: theirs\r\nCache-Control: max-age=3600\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/").all("X-Request-Id") == ["theirs"])
        #expect(try harness.request("/", fields: ["X-Request-Id: second"]).all("X-Request-Id") == ["second"])
    }

    @Test(arguments: [AccessLogFormat.json, .extended])
    func accessLogExplainsARequest(format: AccessLogFormat) throws {
        let (log, dead) = (try TestLog(format), freeAddress())
        var configuration = TestGateway.configuration([dead], retries: 0)
        configuration.upstreams[0].retry.waitForBackend = .zero
        let gateway = try TestGateway(configuration, options: log.options)
        let id = try #require(try gateway.connect().get()["X-Request-Id"])
        let line = try log.lines(1, gateway)[0]
        guard format == .json else {
            let values =
                #"route="* /" upstream="main" attempts=1 backendSeconds=0.000000 cache=- reason=connect-failed"#
            #expect(line.hasSuffix(" id=\"\(id)\" \(values)"))
            return
        }
        _ = try JSON5Parser.parse(Array(line.utf8))
        let attempt = #"{"backend":"\#(dead)","result":"connect-refused","status":null,"#
        #expect(line.contains(#""route":"* /","upstream":"main","cache":null,"attempts":["# + attempt))
        #expect(line.split(separator: "\"")[3].count == "2026-11-22T13:07:05.123Z".count)
    }

    @Test func ringKeepsTheNewestEntriesIntact() {
        var ring = RecordRing(byteCount: 256)
        var random = RandomSource(seed: 1)
        var snapshot = RecordRing.Snapshot(byteCount: 256)
        var expected: [UInt64: [UInt8]] = [:]
        for tag: UInt64 in 0..<500 {
            let bytes = (0..<random.below(270)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            expected[tag] = bytes
            bytes.withUnsafeBytes { ring.append($0, tag: tag) { expected[$0] = nil } }
            ring.copy(into: &snapshot)
            var found: [UInt64: [UInt8]] = [:]
            snapshot.forEach { found[$0] = Array($1) }
            #expect(found == expected && (found[tag] != nil) == (bytes.count <= 240))
        }
    }
}
