import AllocationCounter
import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Checks that the request path does not allocate. Unlike timings, allocation counts are reliable on a noisy machine.
/// In unoptimised builds, unspecialised generic code allocates.
@Suite(.serialized) struct AllocationTests {
    @Test(
        .enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"),
        arguments: [AccessLogFormat?.none, .json], EngineHarness.engines)
    func keepAliveRequestsDoNotAllocate(format: AccessLogFormat?, engine: IOEngineKind) throws {
        let backend = try TestBackend(named: "one")
        let log = try TestLog(format ?? .combined)
        var options = log.options
        options.threadName = "counted"
        options.engine = engine
        if format == nil { options.accessLog = nil }
        try expectNoAllocation(TestGateway([backend.address], options: options))
    }

    @Test(.enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"))
    func recordsDoNotAllocate() throws {
        let backend = try TestBackend(named: "one")
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.threadName = "counted"
        try expectNoAllocation(
            TestGateway(TestGateway.configuration([backend.address]), options: options, pki: TestPKI()))
    }

    /// The route uses match conditions, a rewrite, header templates, an IP allow list, CORS and error pages.
    @Test(
        .enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"),
        arguments: EngineHarness.engines)
    func routesWithPoliciesDoNotAllocate(engine: IOEngineKind) throws {
        let backend = try TestBackend(named: "one")
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.threadName = "counted"
        options.engine = engine
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].match = RouteMatchConditions(
            methods: ["GET"], headers: [RouteMatchConditions.Condition(name: "X-Beta", test: .absent)],
            query: [RouteMatchConditions.Condition(name: "old", test: .absent)], path: "/[a-z]*")
        configuration.routes[0].behavior = RouteBehavior(
            rewrite: RouteRewrite(prefix: Template("/inner"), host: "inner.test"),
            requestHeaders: HeaderEdits(set: [.line("X-From", "{host}{path}{query}")], remove: ["X-Debug"]),
            responseHeaders: HeaderEdits(set: [.line("X-Id", "{requestId}")]), securityHeaders: true,
            allow: [try #require(IPNetwork(IPAddress(v4: 0x7f00_0000), prefixLength: 8))], cors: CORSPolicy(),
            errors: [ErrorPage(statuses: 500...599, body: Template("no"), replacesBackendErrors: true)])
        try expectNoAllocation(TestGateway(configuration, options: options))
        #expect(backend.requests.last?.startLine == "GET /inner/ HTTP/1.1")
    }

    @Test(.enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"))
    func parametersAndCapturesDoNotAllocate() throws {
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nLocation: http://test/c/7\r\nSet-Cookie: a=1; Path=/c/7\r\nContent-Length: 3\r\n\r\none"
        })
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.threadName = "counted"
        let route = """
            { path: '/u/{id:[0-9]+}', match: { cookies: { a: false }, clients: ['127.0.0.0/8'] }, splitCookie: 's',
              split: [{ upstream: 'a' }, { upstream: '\(backend.address)' }], rewrite: { path: '/c/{id}{rest}' },
              responseHeaders: { statuses: { '200': { set: { X: '{port} {header}[Host] {arg}[a]' } } } } }
            """
        let configuration = try RouteFile.read(route, "upstreams: [{ name: 'a', backends: ['\(backend.address)'] }]")
        try expectNoAllocation(TestGateway(configuration, options: options), target: "/u/7/x?a=1")
    }

    /// The capital letter in the protected path forces the router to check a second interpretation of every request
    /// path.
    @Test(.enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"))
    func alternativePathInterpretationsDoNotAllocate() throws {
        let backend = try TestBackend(named: "one")
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.threadName = "counted"
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].match = RouteMatchConditions(path: "/[a-z]*")
        configuration.routes.append(Route(paths: ["/Admin;a"], action: .respond(FixedRouteResponse(status: 403))))
        try expectNoAllocation(TestGateway(configuration, options: options))
    }

    @Test(
        .enabled(if: isOptimizedBuild && allocation_counter_works() != 0, "needs an optimised, unsanitised build"),
        arguments: EngineHarness.engines)
    func cachedFilesDoNotAllocate(engine: IOEngineKind) throws {
        let site = try FileSite(["index.html": "one"])
        site.limits.lifetime = .seconds(600)
        try withExtendedLifetime(site) { try expectNoAllocation(site.gateway(engine: engine, threadName: "counted")) }
    }

    private func expectNoAllocation(_ gateway: TestGateway, target: String = "/") throws {
        let client = try gateway.connect()
        for _ in 0..<100 { #expect(try client.get(target).text == "one") }
        let worker = try #require(AllocationTests.thread(named: "counted-0"))
        // Work that a timer starts may allocate, and a slow machine meets it. A request's allocation shows in every round.
        var counts: [UInt64] = []
        while counts.count < 5, counts.last != 0 {
            allocation_counter_watch(worker)
            for _ in 0..<1_000 { #expect(try client.get(target).text == "one") }
            counts.append(allocation_counter_value())
        }
        #expect(counts.last == 0, "\(counts)")
        allocation_counter_watch(0)
        gateway.pool.stop()
    }

    @Test(.enabled(if: allocation_counter_works() != 0, "needs an unsanitised build"), arguments: EngineHarness.engines)
    func trimFreesBuffersUnusedSinceTheLastTrim(_ engine: IOEngineKind) throws {
        let harness = try EngineHarness.make(engine)
        let slots = (0..<4).map { ConnectionSlot($0) }
        let peer = try slots.map { try harness.adoptPair(as: $0) }
        func allocations(unreading text: String) -> UInt64 {
            allocation_counter_watch_self()
            for slot in slots { harness.unread(text, slot) }
            defer { allocation_counter_watch(0) }
            return allocation_counter_value()
        }
        /// Makes all slots hold a buffer at once and returns the number of allocations that the engine made, excluding
        /// those of the test itself.
        func allocationsAtPeak() throws -> UInt64 {
            for (slot, peer) in zip(slots, peer) {
                peer.write("held")
                harness.receive(slot, limit: ReceiveBufferLayout.headCapacity)
                #expect(try harness.waitForEvent() == .received(slot, "held"))
            }
            let baseline = allocations(unreading: "")
            let count = allocations(unreading: "held") - baseline
            for slot in slots {
                harness.receive(slot, limit: ReceiveBufferLayout.headCapacity)
                #expect(try harness.waitForEvent() == .received(slot, "held"))
            }
            return count
        }
        // The first peak also grows the set in which assertions track the buffers.
        _ = try allocationsAtPeak()
        harness.trim()
        harness.trim()
        #expect(try allocationsAtPeak() == 4)
        harness.trim()
        #expect(try allocationsAtPeak() == 0)
        harness.trim()
        harness.trim()
        #expect(try allocationsAtPeak() == 4)
    }

    private static func thread(named name: String) -> Int32? {
        guard let directory = opendir("/proc/self/task") else { return nil }
        defer { closedir(directory) }
        while let entry = readdir(directory) {
            let tid = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                Int32(String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self))
            }
            guard let tid, let file = fopen("/proc/self/task/\(tid)/comm", "r") else { continue }
            defer { fclose(file) }
            var line = [UInt8](repeating: 0, count: 32)
            let count = fread(&line, 1, line.count, file)
            if String(decoding: line[..<count], as: UTF8.self) == name + "\n" { return tid }
        }
        return nil
    }
}
