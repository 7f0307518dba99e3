import Glibc
import Model
import Posix
import Proxy
import Raft
import Testing
import Waiting

@testable import GatewayTestKit

/// Routes with rate limits.
@Suite struct RateLimitFlowTests {
    private static let hourly = RateLimit(name: "hourly", rate: RateLimit.Rate(requests: 2, period: .seconds(3600)))

    private func makeGateway(
        _ limits: [RateLimit], _ routes: [Route],
        options: DataPlaneOptions = DataPlaneOptions(limits: TestGateway.limits)
    ) throws -> (gateway: TestGateway, backend: TestBackend) {
        let backend = try TestBackend(named: "one")
        let proxies = ClientPolicy(proxies: TrustedProxies([IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!]))
        var configuration = TestGateway.configuration([backend.address], clients: proxies)
        configuration.routes = routes
        configuration.rateLimits = limits
        return (try TestGateway(configuration, options: options), backend)
    }

    private func route(_ path: String, _ limits: [String]) -> Route {
        Route(paths: [path], action: .upstream("main"), behavior: RouteBehavior(rateLimits: limits))
    }

    private func forwardedFor(_ address: String, _ extraFields: String = "") -> String {
        "X-Forwarded-For: \(address)\r\n\(extraFields)"
    }

    @Test func clientOverTheLimitGets429WithRetryAfter() throws {
        let (gateway, backend) = try makeGateway([Self.hourly], [route("/", ["hourly"]), route("/b", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get("/", fields: forwardedFor("10.0.0.1")).status == 200)
        #expect(try client.get("/b", fields: forwardedFor("10.0.0.1")).status == 200)
        for path in ["/", "/b"] {
            let refused = try client.get(path, fields: forwardedFor("10.0.0.1"))
            #expect(refused.status == 429 && refused.text.hasPrefix("429 Too Many Requests: too many requests"))
            let seconds = try #require(refused["Retry-After"].flatMap { Int($0) })
            #expect(1750...1800 ~= seconds)
            #expect(refused["RateLimit-Policy"] == "\"hourly\";q=2;w=3600")
            #expect(refused["RateLimit"] == "\"hourly\";r=0;t=\(seconds)")
        }
        #expect(try client.get("/", fields: forwardedFor("10.0.0.2")).status == 200, "another client")
        #expect(backend.requests.count == 3 && gateway.registry.refusals(limit: "hourly") == 2)
        let busy = gateway.pool.limiter.busyKeys.report(at: .now())
        #expect(busy.first?.limit == "hourly" && busy.first?.subject == "10.0.0.1" && busy.first?.refused == 2)
    }

    @Test func preflightsAreFreeOnlyIfTheGatewayAnswersThem() throws {
        var answering: Route = route("/cors", ["hourly"])
        answering.behavior.cors = CORSPolicy()
        let (gateway, _) = try makeGateway([Self.hourly], [answering, route("/", ["hourly"])])
        let client = try gateway.connect()
        func preflight(_ path: String, from address: String) throws -> Int {
            let fields: String = forwardedFor(
                address, "Origin: https://a.test\r\nAccess-Control-Request-Method: PUT\r\n")
            try client.send("OPTIONS \(path) HTTP/1.1\r\nHost: test\r\n\(fields)\r\n")
            return try client.readMessage().status
        }
        for status in [200, 200, 429, 429] {
            #expect(try preflight("/cors", from: "10.0.0.1") == 204)
            let response = try client.get("/cors", fields: forwardedFor("10.0.0.1", "Origin: https://a.test\r\n"))
            let exposed: String? = status == 429 ? "Retry-After, RateLimit, RateLimit-Policy" : nil
            #expect(response.status == status && response["Access-Control-Expose-Headers"] == exposed)
        }
        #expect(try (0..<3).map { _ in try preflight("/", from: "10.0.0.2") } == [200, 200, 429])
    }

    @Test func eachPlanLimitsOnlyItsConsumers() throws {
        var free = RateLimit(name: "free", rate: .init(requests: 1, period: .seconds(3600)))
        var paid = RateLimit(name: "paid", rate: .init(requests: 3, period: .seconds(3600)), by: .header("apikey"))
        (free.exceptedConsumers, paid.consumers) = (["group:paid"], ["group:paid"])
        var configuration = TestGateway.configuration([])
        let behavior = RouteBehavior(rateLimits: ["free", "paid"], auth: [.key])
        configuration.routes = [
            Route(paths: ["/"], action: .respond(FixedRouteResponse(status: 200)), behavior: behavior)
        ]
        configuration.rateLimits = [free, paid]
        let (gateway, small, large) = (
            try TestGateway(configuration), PlaintextAPIKey.random(), PlaintextAPIKey.random()
        )
        let consumers = APIConsumers.after([
            ("small", .put(groups: [])), ("small", .add(small)), ("large", .put(groups: ["paid"])),
            ("large", .add(large)),
        ])
        gateway.publish(configuration, consumers: APIConsumerDirectory(consumers))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        let client = try gateway.connect()
        func statuses(_ key: PlaintextAPIKey) throws -> [Int] {
            try (0..<4).map { _ in try client.get(fields: "apikey: \(key.text)\r\n").status }
        }
        #expect(try statuses(small) == [200, 429, 429, 429] && statuses(large) == [200, 200, 200, 429])
        let subject = try #require(
            gateway.pool.limiter.busyKeys.report(at: .now()).first { $0.limit == "paid" }?.subject)
        #expect(subject.hasPrefix("apikey: ***") && subject.hasSuffix(" of large"))
    }

    @Test func admittedRequestsLearnWhatTheTightestLimitHasLeft() throws {
        let wide = RateLimit(name: "wide", rate: RateLimit.Rate(requests: 50, period: .seconds(86_400)))
        var hidden = RateLimit(name: "hidden", rate: Self.hourly.rate)
        hidden.isAdvertised = false
        let (gateway, _) = try makeGateway(
            [wide, Self.hourly, hidden], [route("/", ["wide", "hourly"]), route("/b", ["hidden"])])
        let client = try gateway.connect()
        for remaining in [1, 0] {
            let response = try client.get("/")
            #expect(response.status == 200 && response["RateLimit-Policy"] == "\"hourly\";q=2;w=3600")
            #expect(response["RateLimit"]?.hasPrefix("\"hourly\";r=\(remaining);t=") == true)
        }
        let unadvertised = try client.get("/b")
        #expect(unadvertised.status == 200 && unadvertised["RateLimit"] == nil)
    }

    @Test func retryAfterIsThatOfTheLongestWait() throws {
        let daily = RateLimit(name: "daily", rate: RateLimit.Rate(requests: 2, period: .seconds(86_400)))
        let (gateway, _) = try makeGateway([Self.hourly, daily], [route("/", ["hourly", "daily"])])
        let client = try gateway.connect()
        #expect(try client.get().status == 200 && client.get().status == 200)
        let refused = try client.get()
        #expect(refused["RateLimit-Policy"] == "\"daily\";q=2;w=86400")
        #expect(try #require(refused["Retry-After"].flatMap { Int($0) }) > 40_000)
    }

    @Test func countsTranslatedClientsByTheirIPv4Address() throws {
        let (gateway, _) = try makeGateway([Self.hourly], [route("/", ["hourly"])])
        let client = try gateway.connect()
        let addresses = ["64:ff9b::10.0.0.1", "10.0.0.1", "64:ff9b::10.0.0.2", "64:ff9b::10.0.0.1"]
        #expect(try addresses.map { try client.get(fields: forwardedFor($0)).status } == [200, 200, 200, 429])
    }

    @Test func monthlyQuotaIsEnforced() throws {
        let rate = RateLimit.Rate(requests: 2, period: .seconds(1), reset: .monthly)
        let (gateway, _) = try makeGateway([RateLimit(name: "plan", rate: rate)], [route("/", ["plan"])])
        let client = try gateway.connect()
        let month = QuotaPeriod(.monthly, at: .now())
        let responses = try (0..<3).map { _ in try client.get() }
        if QuotaPeriod(.monthly, at: .now()) != month { try skipCase(because: "a new month has begun") }
        #expect(responses.map(\.status) == [200, 200, 429])
        #expect(responses[0]["RateLimit-Policy"] == "\"plan\";q=2")
        #expect(responses[0]["RateLimit"]?.hasPrefix("\"plan\";r=1;") == true)
    }

    @Test func countsAnIPv6NetworkAsOneClient() throws {
        let (gateway, _) = try makeGateway([Self.hourly], [route("/", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get(fields: forwardedFor("2001:db8:0:1::1")).status == 200)
        #expect(try client.get(fields: forwardedFor("2001:db8:0:1:ffff::2")).status == 200)
        #expect(try client.get(fields: forwardedFor("2001:db8:0:1::3")).status == 429)
        #expect(try client.get(fields: forwardedFor("2001:db8:0:2::1")).status == 200)
    }

    @Test func countsPerHeaderValueAndPerRoute() throws {
        let tenant = RateLimit(name: "tenant", rate: Self.hourly.rate, by: .header("X-Tenant"))
        let total = RateLimit(name: "total", rate: RateLimit.Rate(requests: 5, period: .seconds(3600)), by: .route)
        let (gateway, _) = try makeGateway(
            [tenant, total], [route("/", ["tenant", "total"]), route("/b", ["total"])])
        let client = try gateway.connect()
        func status(_ tenant: String, _ address: String) throws -> Int? {
            try client.get(fields: forwardedFor(address, tenant.isEmpty ? "" : "x-tenant: \(tenant)\r\n")).status
        }
        #expect(try status("a", "10.0.0.1") == 200 && status("a", "10.0.0.2") == 200 && status("a", "10.0.0.3") == 429)
        #expect(try status("", "10.0.0.1") == 200 && status("", "10.0.0.1") == 200 && status("", "10.0.0.1") == 429)
        // A request that the first limit rejects does not count against the second.
        #expect(try status("b", "10.0.0.1") == 200)
        #expect(try status("c", "10.0.0.1") == 429, "the route has had its five")
        #expect(try client.get("/b").status == 200, "another route")
        #expect(gateway.registry.refusals(limit: "tenant") == 2 && gateway.registry.refusals(limit: "total") == 1)
    }

    @Test func raisingALimitDoesNotLockClientsOut() throws {
        let (gateway, backend) = try makeGateway([Self.hourly], [route("/", ["hourly"])])
        let client = try gateway.connect()
        #expect(try client.get().status == 200)
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes = [route("/", ["hourly"])]
        configuration.rateLimits = [RateLimit(name: "hourly", rate: RateLimit.Rate(requests: 100, period: .seconds(1)))]
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try client.get().status == 200)
    }

    @Test func aDryRunRefusesNothing() throws {
        var limit = Self.hourly
        limit.isDryRun = true
        let (gateway, backend) = try makeGateway([limit], [route("/", ["hourly"])])
        let client = try gateway.connect()
        for _ in 0..<5 { #expect(try client.get().status == 200) }
        #expect(gateway.registry.refusals(limit: "hourly") == 3 && backend.requests.count == 5)
    }

    @Test(arguments: 0..<GatewayLimits.concurrencyLimitsPerRequest)
    func limitsConcurrentRequests(lowest: Int) throws {
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            }
        }
        var configuration = TestGateway.configuration([backend.address])
        configuration.rateLimits = (0..<GatewayLimits.concurrencyLimitsPerRequest).map { index in
            RateLimit(name: "limit\(index)", rate: nil, concurrent: index == lowest ? 2 : 3)
        }
        configuration.routes = [route("/", configuration.rateLimits.map(\.name))]
        let gateway = try TestGateway(configuration)
        let clients = try (0..<2).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { backend.requests.count == 2 })
        let other = try gateway.connect()
        let refused = try other.get()
        #expect(refused.status == 429 && refused["Retry-After"] == "1" && refused["RateLimit"] == nil)
        backend.release()
        for client in clients { #expect(try client.readMessage().text == "ok") }
        #expect(gateway.wait { (try? other.get())?.status == 200 })
        for _ in 0..<10 { #expect(try other.get().text == "ok", "each makes room again") }
    }

    // Counters that another node owns.

    /// A stand-in for the node that owns the counters.
    private final class FakeLimitOwner {
        let events: Mailbox<RateLimiter.Event>
        let limiter: RateLimiter
        private var coordinator: RateLimitCoordinator
        /// The clock is frozen between a quota request and its response, because otherwise the coordinator would time
        /// out when the test stalls.
        private var now = Instant.now()

        init() throws {
            events = try Mailbox(capacity: 64)
            limiter = RateLimiter(events: events)
            coordinator = RateLimitCoordinator(limiter)
            let snapshot = RateLimitCoordinator.ClusterSnapshot(
                role: .borrower(of: NodeID(2)), voters: 3, connectedPeers: [NodeID(2)], openedConnections: 1)
            coordinator.update(snapshot, at: .now())
        }

        /// Waits for the gateway's next quota request to the owner.
        func nextQuotaRequest() throws -> RateLimitQuotaRequest {
            let quotaRequest = eventually(every: 1) { () -> RateLimitQuotaRequest? in
                now = Instant.now()
                for case .check(let check) in events.drain() { coordinator.check(check, at: now) }
                for case .send(.quotaRequests(let quotaRequests), _) in coordinator.advance(at: now) {
                    if let quotaRequest = quotaRequests.first(where: { $0.waitingRequests > 0 }) { return quotaRequest }
                }
                return nil
            }
            return try #require(quotaRequest, "nobody asks")
        }

        func respond(_ response: RateLimitQuotaResponse, _ pool: WorkerPool) {
            coordinator.handle(.quotaResponses([response]), from: NodeID(2), at: now)
            for case .decided(let request, let decision) in coordinator.advance(at: now) {
                pool.resume(request, decision)
            }
        }
    }

    @Test func requestsWaitForTheNodeThatOwnsTheCounters() throws {
        let owner = try FakeLimitOwner()
        let options = DataPlaneOptions(limits: TestGateway.limits, limiter: owner.limiter)
        let (gateway, backend) = try makeGateway([Self.hourly], [route("/", ["hourly"])], options: options)
        let client = try gateway.connect()
        let body = String(repeating: "long ", count: 20_000)
        try client.send(
            "POST /a/../b%41 HTTP/1.1\r\nHost: Shop.Test\r\nX-A: 1\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
        )
        let first = try owner.nextQuotaRequest()
        #expect(backend.requests.isEmpty && first.waitingRequests == 1)
        owner.respond(RateLimitQuotaResponse(key: first.key, lent: 1, retryAfter: .zero), gateway.pool)
        #expect(try client.readMessage().text == "one")
        let received = try #require(backend.requests.last)
        #expect(received.startLine == "POST /b%41 HTTP/1.1" && received["X-A"] == "1" && received.text == body)

        try client.send(TestSocket.get)
        let second = try owner.nextQuotaRequest()
        owner.respond(RateLimitQuotaResponse(key: second.key, lent: 0, retryAfter: .seconds(30)), gateway.pool)
        let refused = try client.readMessage()
        #expect(refused.status == 429 && refused["Retry-After"] == "30")
        #expect(try client.get().status == 429, "nobody is asked while there can be nothing")
    }

    @Test func dropsWaitingRequestWhenClientDisconnects() throws {
        let owner = try FakeLimitOwner()
        let options = DataPlaneOptions(limits: TestGateway.limits, limiter: owner.limiter)
        let (gateway, backend) = try makeGateway([Self.hourly], [route("/", ["hourly"])], options: options)
        let quotaRequest: RateLimitQuotaRequest
        do {
            let impatient = try gateway.connect()
            try impatient.send(TestSocket.get)
            quotaRequest = try owner.nextQuotaRequest()
            impatient.resetOnClose()
        }
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 })
        owner.respond(RateLimitQuotaResponse(key: quotaRequest.key, lent: 1, retryAfter: .zero), gateway.pool)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        let next = try owner.nextQuotaRequest()
        owner.respond(RateLimitQuotaResponse(key: next.key, lent: 1, retryAfter: .zero), gateway.pool)
        #expect(try client.readMessage().text == "one" && backend.requests.count == 1)
    }
}
