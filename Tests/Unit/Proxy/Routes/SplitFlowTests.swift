import Model
import Posix
import Testing

@testable import GatewayTestKit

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

    private func betaClients(_ harness: RouteHarness) throws -> Set<Int> {
        var clients: Set<Int> = []
        for client in 0..<400 {
            let fields = ["X-Forwarded-For: 10.0.\(client / 200).\(client % 200)"]
            if try harness.request("/", fields: fields).text == "beta" { clients.insert(client) }
        }
        return clients
    }

    /// Clients do not bounce between versions, and none moves back while the new version's share grows.
    @Test func assignmentIsStableAsAWeightGrows() throws {
        let (few, more) = (try split(stable: 90, beta: 10), try split(stable: 70, beta: 30))
        let first = try betaClients(few)
        #expect(try first == betaClients(few))
        let second = try betaClients(more)
        #expect((20...60).contains(first.count) && (90...150).contains(second.count))
        #expect(second.isSuperset(of: first))
        #expect(try betaClients(split(stable: 1, beta: 0)).isEmpty)
    }

    @Test func aCookieKeepsABrowserOnItsUpstream() throws {
        func harness(beta: Int) throws -> RouteHarness {
            let shares = [
                WeightedUpstream(upstream: "stable", weight: 1), WeightedUpstream(upstream: "beta", weight: beta),
            ]
            var route = Route(paths: ["/"], action: .split(shares))
            route.splitCookie = "release"
            return try RouteHarness(
                [route],
                others: [("stable", try TestBackend(named: "stable")), ("beta", try TestBackend(named: "beta"))])
        }
        let (node, otherNode, rolledBack) = (try harness(beta: 1), try harness(beta: 1), try harness(beta: 0))
        var upstreams: Set<String> = []
        for browser in 0..<64 {
            let first = try node.request("/")
            let cookie = "Cookie: " + (try #require(first["Set-Cookie"])).prefix { $0 != ";" }
            let later = try otherNode.request("/", fields: [cookie, "X-Forwarded-For: 10.0.0.\(browser)"])
            #expect(later.text == first.text && later["Set-Cookie"] == nil)
            #expect(try rolledBack.request("/", fields: [cookie]).text == "stable")
            upstreams.insert(first.text)
        }
        #expect(upstreams == ["stable", "beta"], "browsers behind one address are split")
    }

    @Test func mirrorGetsCopiesAndItsResponsesAreDiscarded() throws {
        let shadow = try TestBackend(responding: { _ in "HTTP/1.1 500 No\r\nContent-Length: 3\r\n\r\nbad" })
        let route = Route(
            paths: ["/"], action: .upstream("main"), behavior: RouteBehavior(mirror: RouteMirror(upstream: "shadow")))
        let harness = try RouteHarness([route], others: [("shadow", shadow)])
        #expect(try harness.request("/a").text == "ok")
        #expect(try harness.request("/b", method: "POST", body: "body").text == "ok")
        #expect(harness.gateway.wait { shadow.requests.count == 2 })
        let copies = shadow.requests.sorted { $0.startLine < $1.startLine }
        #expect(copies.map(\.startLine) == ["GET /a HTTP/1.1", "POST /b HTTP/1.1"])
        #expect(copies.map(\.text) == ["", "body"] && copies.allSatisfy { $0["X-Mirrored-By"] == "gwnode" })
        #expect(harness.lastBackendRequest?["X-Mirrored-By"] == nil)
    }

    /// This holds however slow or dead the mirror is, and however many of its requests are outstanding.
    @Test func aMirrorNeitherDelaysNorFailsARequest() throws {
        // The backend keeps reading until the gateway closes the connection.
        let silent = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let dead = try TestBackend(named: "dead")
        dead.stop()
        for (name, backend) in [("silent", silent), ("dead", dead)] {
            let route = Route(
                paths: ["/"], action: .upstream("main"), behavior: RouteBehavior(mirror: RouteMirror(upstream: name)))
            let harness = try RouteHarness([route], others: [(name, backend)])
            for _ in 0..<200 { #expect(try harness.request("/").text == "ok") }
        }
        #expect(silent.connectionCount <= 64)
    }

    @Test func aMirrorThatHangsDoesNotStopAnother() throws {
        let silent = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let working = try TestBackend(named: "working")
        let routes = ["silent", "working"].map { name in
            let behavior = RouteBehavior(mirror: RouteMirror(upstream: name))
            return Route(paths: ["/\(name)"], action: .upstream("main"), behavior: behavior)
        }
        let harness = try RouteHarness(routes, others: [("silent", silent), ("working", working)])
        for _ in 0..<100 { _ = try harness.request("/silent") }
        #expect(harness.gateway.wait { silent.connectionCount >= 64 })
        _ = try harness.request("/working")
        #expect(working.waitForRequests(1))
    }

    @Test func recordsStatsPerRoute() throws {
        let routes = [
            Route(name: "named", paths: ["/a"], action: .upstream("main")),
            Route(paths: ["/b"], action: .respond(FixedRouteResponse(status: 404))),
        ]
        let harness = try RouteHarness(routes)
        for target in ["/a", "/a/x", "/b"] { _ = try harness.request(target) }
        func responses(_ label: String) -> [UInt64] { harness.gateway.stats(route: label).responses }
        #expect(
            harness.gateway.wait { responses("named") == [0, 2, 0, 0, 0] && responses("* /b") == [0, 0, 0, 1, 0] })
        let stats = harness.gateway.stats(route: "named")
        #expect(stats.durationBuckets.reduce(0, +) == 2 && stats.totalDuration > .zero)
    }

    @Test(arguments: [(true, 2), (false, 3)])
    func theGatewaysOwnCookieMakesNoRequestPersonal(isOwn: Bool, fetches: Int) throws {
        let shares = [WeightedUpstream(upstream: "stable", weight: 1), WeightedUpstream(upstream: "beta", weight: 0)]
        var route = Route(
            paths: ["/"], action: .split(shares), behavior: RouteBehavior(cache: CachePolicy(lifetime: .seconds(60))))
        route.splitCookie = "release"
        let stable = try TestBackend(named: "stable")
        let harness = try RouteHarness([route], others: [("stable", stable), ("beta", try TestBackend(named: "beta"))])
        let issued = try #require(try harness.request("/first")["Set-Cookie"]).prefix { $0 != ";" }
        let cookie = isOwn ? issued : "release=0123456789abcdef"
        for _ in 0..<2 { _ = try harness.request("/", fields: ["Cookie: \(cookie)"]) }
        #expect(stable.requests.count == fetches)
    }

    @Test func anUpstreamIsIdleOnlyIfNoRouteGivesItAWeight() {
        let shares = [WeightedUpstream(upstream: "green", weight: 1), WeightedUpstream(upstream: "blue", weight: 0)]
        var configuration = GatewayConfiguration(
            listeners: [], routes: [Route(paths: ["/"], action: .split(shares))], upstreams: [])
        #expect(configuration.zeroWeightUpstreams == ["blue"])
        configuration.routes.append(Route(path: "/old", upstream: "blue"))
        #expect(configuration.zeroWeightUpstreams.isEmpty)
    }
}
