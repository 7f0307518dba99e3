import Gateway
import Posix
import Testing

/// Weighted traffic splits and request mirroring.
@Suite struct SplitFlowTests {
    private func split(stable: Int, beta: Int) throws -> RouteHarness {
        let shares = [
            WeightedUpstream(upstream: "stable", weight: stable), WeightedUpstream(upstream: "beta", weight: beta),
        ]
        return try RouteHarness(
            [Route(paths: ["/"], action: .split(shares))],
            others: [("stable", try TestBackend(named: "stable")), ("beta", try TestBackend(named: "beta"))])
    }

    private func betas(_ bench: RouteHarness) throws -> Set<Int> {
        var clients: Set<Int> = []
        for client in 0..<400 {
            let fields = ["X-Forwarded-For: 10.0.\(client / 200).\(client % 200)"]
            if try bench.ask("/", fields: fields).text == "beta" { clients.insert(client) }
        }
        return clients
    }

    /// Clients do not bounce between versions, and none moves back while the new version's share grows.
    @Test func clientsStayAndAGrowingShareOnlyTakesMore() throws {
        let (few, more) = (try split(stable: 90, beta: 10), try split(stable: 70, beta: 30))
        let first = try betas(few)
        #expect(try first == betas(few))
        let second = try betas(more)
        #expect((20...60).contains(first.count) && (90...150).contains(second.count))
        #expect(second.isSuperset(of: first))
        #expect(try betas(split(stable: 1, beta: 0)).isEmpty)
    }

    @Test func aMirrorGetsCopiesAndItsAnswersAreDropped() throws {
        let shadow = try TestBackend(answering: { _ in "HTTP/1.1 500 No\r\nContent-Length: 3\r\n\r\nbad" })
        let route = Route(
            paths: ["/"], action: .upstream("main"), behavior: RouteBehavior(mirror: RouteMirror(upstream: "shadow")))
        let bench = try RouteHarness([route], others: [("shadow", shadow)])
        #expect(try bench.ask("/a").text == "ok")
        #expect(try bench.ask("/b", method: "POST", body: "body").text == "ok")
        #expect(bench.gateway.wait { shadow.requests.count == 2 })
        let copies = shadow.requests.sorted { $0.startLine < $1.startLine }
        #expect(copies.map(\.startLine) == ["GET /a HTTP/1.1", "POST /b HTTP/1.1"])
        #expect(copies.map(\.text) == ["", "body"] && copies.allSatisfy { $0["X-Mirrored-By"] == "gwnode" })
        #expect(bench.seen?["X-Mirrored-By"] == nil)
    }

    /// This holds however slow or dead the mirror is, and however many of its requests are outstanding.
    @Test func aMirrorNeitherDelaysNorFailsARequest() throws {
        // The backend keeps reading until the gateway closes the connection.
        let silent = try TestBackend { wire, _ in _ = try wire.rest() }
        let dead = try TestBackend(named: "dead")
        dead.stop()
        for (name, backend) in [("silent", silent), ("dead", dead)] {
            let route = Route(
                paths: ["/"], action: .upstream("main"), behavior: RouteBehavior(mirror: RouteMirror(upstream: name)))
            let bench = try RouteHarness([route], others: [(name, backend)])
            for _ in 0..<200 { #expect(try bench.ask("/").text == "ok") }
        }
        #expect(silent.connectionCount <= 64)
    }

    @Test func routesAreCountedByThemselves() throws {
        let routes = [
            Route(name: "named", paths: ["/a"], action: .upstream("main")),
            Route(paths: ["/b"], action: .respond(RouteResponse(status: 404))),
        ]
        let bench = try RouteHarness(routes)
        for target in ["/a", "/a/x", "/b"] { _ = try bench.ask(target) }
        func responses(_ label: String) -> [UInt64] { bench.gateway.measures(route: label).responses }
        #expect(bench.gateway.wait { responses("named") == [0, 2, 0, 0, 0] && responses("* /b") == [0, 0, 0, 1, 0] })
        let measures = bench.gateway.measures(route: "named")
        #expect(measures.durations.reduce(0, +) == 2 && measures.duration > .zero)
    }
}
