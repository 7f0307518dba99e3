import Gateway
import Glibc
import Posix
import Raft
import Testing
import Waiting

/// Routes with rate limits.
@Suite struct RateLimitFlowTests {
    private static let hourly = RateLimit(name: "hourly", rate: RateLimit.Rate(requests: 2, span: .seconds(3600)))

    private func bench(
        _ limits: [RateLimit], _ routes: [Route], options: ProxyOptions = ProxyOptions(limits: TestGateway.limits)
    ) throws -> (gateway: TestGateway, backend: TestBackend) {
        let backend = try TestBackend(named: "one")
        let proxies = ClientPolicy(trustedProxies: [IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!])
        var configuration = TestGateway.configuration([backend.address], clients: proxies)
        configuration.routes = routes
        configuration.rateLimits = limits
        return (try TestGateway(configuration, options: options), backend)
    }

    private func route(_ path: String, _ limits: [String]) -> Route {
        Route(paths: [path], action: .upstream("main"), behavior: RouteBehavior(rateLimits: limits))
    }

    private func from(_ address: String, _ more: String = "") -> String { "X-Forwarded-For: \(address)\r\n\(more)" }

    @Test func whoAsksTooOftenIsToldWhenToComeBack() throws {
        let (gateway, backend) = try bench([Self.hourly], [route("/", ["hourly"]), route("/b", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get("/", fields: from("10.0.0.1")).status == 200)
        #expect(try client.get("/b", fields: from("10.0.0.1")).status == 200)
        for path in ["/", "/b"] {
            let refused = try client.get(path, fields: from("10.0.0.1"))
            #expect(refused.status == 429 && refused.text == "429 Too Many Requests: too many requests\n")
            let seconds = try #require(refused["Retry-After"].flatMap { Int($0) })
            #expect(1750...1800 ~= seconds)
            #expect(refused["RateLimit-Policy"] == "\"hourly\";q=2;w=3600")
            #expect(refused["RateLimit"] == "\"hourly\";r=0;t=\(seconds)")
        }
        #expect(try client.get("/", fields: from("10.0.0.2")).status == 200, "another client")
        #expect(backend.requests.count == 3 && gateway.registry.refusals(limit: "hourly") == 2)
        let busy = gateway.pool.limiter.busy.report(at: .now())
        #expect(busy.first?.limit == "hourly" && busy.first?.subject == "10.0.0.1" && busy.first?.refused == 2)
    }

    @Test func clientsOfOneNetworkAreOne() throws {
        let (gateway, _) = try bench([Self.hourly], [route("/", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get(fields: from("2001:db8:0:1::1")).status == 200)
        #expect(try client.get(fields: from("2001:db8:0:1:ffff::2")).status == 200)
        #expect(try client.get(fields: from("2001:db8:0:1::3")).status == 429)
        #expect(try client.get(fields: from("2001:db8:0:2::1")).status == 200)
    }

    @Test func headersAndRoutesHaveCountsOfTheirOwn() throws {
        let tenant = RateLimit(name: "tenant", rate: Self.hourly.rate, by: .header("X-Tenant"))
        let total = RateLimit(name: "total", rate: RateLimit.Rate(requests: 5, span: .seconds(3600)), by: .route)
        let (gateway, _) = try bench([tenant, total], [route("/", ["tenant", "total"]), route("/b", ["total"])])
        let client = try gateway.connect()
        func ask(_ tenant: String, _ address: String) throws -> Int? {
            try client.get(fields: from(address, tenant.isEmpty ? "" : "x-tenant: \(tenant)\r\n")).status
        }
        #expect(try ask("a", "10.0.0.1") == 200 && ask("a", "10.0.0.2") == 200 && ask("a", "10.0.0.3") == 429)
        #expect(try ask("", "10.0.0.1") == 200 && ask("", "10.0.0.1") == 200 && ask("", "10.0.0.1") == 429)
        // A request that the first limit rejects does not count against the second.
        #expect(try ask("b", "10.0.0.1") == 200)
        #expect(try ask("c", "10.0.0.1") == 429, "the route has had its five")
        #expect(try client.get("/b").status == 200, "another route")
        #expect(gateway.registry.refusals(limit: "tenant") == 2 && gateway.registry.refusals(limit: "total") == 1)
    }

    @Test func aRaisedLimitLocksNobodyOut() throws {
        let (gateway, backend) = try bench([Self.hourly], [route("/", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get().status == 200)
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes = [route("/", ["hourly"])]
        configuration.rateLimits = [RateLimit(name: "hourly", rate: RateLimit.Rate(requests: 100, span: .seconds(1)))]
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().status == 200)
    }

    @Test func aDryRunRefusesNothing() throws {
        var limit = Self.hourly
        limit.isDryRun = true
        let (gateway, backend) = try bench([limit], [route("/", ["hourly"])])
        let client = try gateway.connect()
        for _ in 0..<5 { #expect(try client.get().status == 200) }
        #expect(gateway.registry.refusals(limit: "hourly") == 3 && backend.requests.count == 5)
    }

    @Test func onlySoManyAreUnderWayAtATime() throws {
        let backend = try TestBackend { wire, backend in
            while true {
                backend.record(try wire.message())
                guard backend.waitForGo() else { return }
                try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            }
        }
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes = [route("/", ["few"])]
        configuration.rateLimits = [RateLimit(name: "few", rate: nil, concurrent: 2)]
        let gateway = try TestGateway(configuration)
        let clients = try (0..<2).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { backend.requests.count == 2 })
        let other = try gateway.connect()
        let refused = try other.get()
        #expect(refused.status == 429 && refused["Retry-After"] == "1" && refused["RateLimit"] == nil)
        backend.go()
        for client in clients { #expect(try client.message().text == "ok") }
        #expect(gateway.wait { (try? other.get())?.status == 200 })
        for _ in 0..<10 { #expect(try other.get().text == "ok", "each makes room again") }
    }

    // Counters that another node owns.

    /// A stand-in for the node that owns the counters.
    private final class FakeLimitOwner {
        let events: Mailbox<RateLimiter.Event>
        let limiter: RateLimiter
        private var agent: RateLimitCoordinator
        /// The clock is frozen between a quota request and its response, because otherwise the coordinator would time
        /// out when the test stalls.
        private var now = Instant.now()

        init() throws {
            events = try Mailbox(capacity: 64)
            limiter = RateLimiter(events: events)
            agent = RateLimitCoordinator(limiter)
            let sight = RateLimitCoordinator.ClusterSnapshot(
                role: .borrower(of: NodeID(2)), voters: 3, connected: [NodeID(2)], openedConnections: 1)
            agent.follow(sight, at: .now())
        }

        /// Waits for the gateway's next quota request to the owner.
        func question() throws -> QuotaRequest {
            let question = eventually(every: 1) { () -> QuotaRequest? in
                now = Instant.now()
                for case .ask(let ask) in events.drain() { agent.ask(ask, at: now) }
                for case .send(.questions(let questions), _) in agent.turn(at: now) {
                    if let question = questions.first(where: { $0.waiting > 0 }) { return question }
                }
                return nil
            }
            return try #require(question, "nobody asks")
        }

        func answer(_ answer: QuotaResponse, _ pool: WorkerPool) {
            agent.received(.answers([answer]), from: NodeID(2), at: now)
            for case .decided(let request, let decision) in agent.turn(at: now) { pool.proceed(request, decision) }
        }
    }

    @Test func requestsWaitForTheOwnerOfTheCounts() throws {
        let owner = try FakeLimitOwner()
        let options = ProxyOptions(limits: TestGateway.limits, limiter: owner.limiter)
        let (gateway, backend) = try bench([Self.hourly], [route("/", ["hourly"])], options: options)
        let client = try gateway.connect()
        let body = String(repeating: "long ", count: 20_000)
        try client.send(
            "POST /a/../b%41 HTTP/1.1\r\nHost: Shop.Test\r\nX-A: 1\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        )
        let first = try owner.question()
        #expect(backend.requests.isEmpty && first.waiting == 1)
        owner.answer(QuotaResponse(key: first.key, lent: 1, refused: .zero), gateway.pool)
        #expect(try client.message().text == "one")
        let seen = try #require(backend.requests.last)
        #expect(seen.startLine == "POST /b%41 HTTP/1.1" && seen["X-A"] == "1" && seen.text == body)

        try client.send(TestSocket.get)
        let second = try owner.question()
        owner.answer(QuotaResponse(key: second.key, lent: 0, refused: .seconds(30)), gateway.pool)
        let refused = try client.message()
        #expect(refused.status == 429 && refused["Retry-After"] == "30")
        #expect(try client.get().status == 429, "nobody is asked while there can be nothing")
    }

    @Test func whoLeavesWhileItWaitsIsForgotten() throws {
        let owner = try FakeLimitOwner()
        let options = ProxyOptions(limits: TestGateway.limits, limiter: owner.limiter)
        let (gateway, backend) = try bench([Self.hourly], [route("/", ["hourly"])], options: options)
        let question: QuotaRequest
        do {
            let impatient = try gateway.connect()
            try impatient.send(TestSocket.get)
            question = try owner.question()
            impatient.resetOnClose()
        }
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
        owner.answer(QuotaResponse(key: question.key, lent: 1, refused: .zero), gateway.pool)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        let next = try owner.question()
        owner.answer(QuotaResponse(key: next.key, lent: 1, refused: .zero), gateway.pool)
        #expect(try client.message().text == "one" && backend.requests.count == 1)
    }
}
