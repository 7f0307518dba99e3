import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct PartRoutingTests {
    private func route(_ path: String, in part: String?, _ upstream: String = "a", auth: [AuthMethod] = []) -> Route {
        var route = Route(paths: [path], action: .upstream(upstream), behavior: RouteBehavior(auth: auth))
        route.part = part
        return route
    }

    @Test func splittingRoutesIntoPartsChangesNoDecision() throws {
        var random = RandomSource(seed: 49)
        let hosts: [HostPattern] = [.any, .exact("a.x.org"), .exact("b.x.org"), .wildcard("x.org"), .wildcard("org")]
        func path(_ segments: [String]) -> String {
            "/" + (0..<random.below(4)).map { _ in segments[Int(random.below(3))] }.joined(separator: "/")
        }
        for _ in 0..<40 {
            var split: [Route] = []
            for part in [nil, "p", "q"] {
                for _ in 0..<8 {
                    var route = route(path(["a", "b", "{p}"]), in: part)
                    route.hosts = [hosts[Int(random.below(5))]]
                    route.pathType = random.below(4) == 0 ? .exact : .prefix
                    split.append(route)
                }
            }
            var whole = split
            for index in whole.indices { whole[index].part = nil }
            let (one, several) = (StandaloneRouteMatcher(whole), StandaloneRouteMatcher(split))
            for host in ["a.x.org", "c.x.org", "y.org", "z.net"] {
                for _ in 0..<8 {
                    let url = "http://\(host)\(path(["a", "b", "c"]))"
                    let request = try SyntheticRequest(method: "GET", url: url)
                    #expect(several.find(request)?.route == one.find(request)?.route, "\(url)")
                }
            }
        }
    }

    @Test func priorityCountsWithinAFileButReadingsAcrossFiles() throws {
        var routes = [route("/", in: nil), route("/shop", in: "p"), route("/shop/admin", in: "q", auth: [.key])]
        (routes[0].priority, routes[1].priority) = (9, 5)
        let matcher = StandaloneRouteMatcher(routes)
        #expect(matcher.find(try SyntheticRequest(method: "GET", url: "http://h/shop/admin"))?.route == 2)
        for path in ["/shop%2Fadmin", "/shop/ADMIN", "/shop/admin;x/y"] {
            #expect(matcher.find(try SyntheticRequest(method: "GET", url: "http://h" + path))?.conflict?.route == 2)
        }
    }

    @Test func unchangedFilesAreReused() {
        var registry = CrossReloadStateRegistry(roundRobinOffset: 0, workers: 1)
        func compile(_ routes: [Route]) -> CompiledRoutes {
            let upstreams = [Upstream(name: "a", backends: [])]
            let configuration = GatewayConfiguration(listeners: [], routes: routes, upstreams: upstreams)
            return RoutingTable(configuration, generation: 1, registry: &registry, oldestAdopted: 0) { _ in true }
                .routes
        }
        let first = compile([route("/", in: nil), route("/p", in: "p"), route("/q", in: "q")])
        let changed = [route("/", in: nil), route("/new", in: "p"), route("/q", in: "q")]
        let second = compile(changed)
        let isReused: [Bool] = ["main", "p", "q"].map { first.files[$0] === second.files[$0] }
        #expect(isReused == [true, false, true])
        let isShared = compile(changed) === second
        #expect(isShared)
    }

    @Test func reusedRoutesAndConsumersSurviveChangesAroundThem() throws {
        let (kept, other) = (try TestBackend(named: "kept"), try TestBackend(named: "other"))
        var keptRoute = route("/q", in: "q", "kept", auth: [.key])
        keptRoute.policy.retries = 7
        func configuration(_ names: [String]) -> GatewayConfiguration {
            let upstreams = names.map { name in
                let backend = Backend(address: name == "kept" ? kept.address : other.address)
                return Upstream(name: name, backends: [backend], timeouts: TestGateway.timeouts)
            }
            return GatewayConfiguration(
                listeners: [], routes: [route("/p", in: "p", names[0]), keptRoute], upstreams: upstreams)
        }
        let keys = (0..<50).map { _ in PlaintextAPIKey.random() }
        let changes = keys.indices.flatMap { index -> [(name: String, change: APIConsumerChange.Change)] in
            [("c\(index)", .put(groups: [])), ("c\(index)", .add(keys[index]))]
        }
        let consumers = APIConsumerDirectory(
            .after(changes + [("c0", .remove)]), reusing: APIConsumerDirectory(.after(changes)))
        let gateway = try TestGateway(configuration(["a", "b", "kept"]))
        gateway.publish(configuration(["c", "kept"]), consumers: consumers)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        let client = try gateway.connect()
        for (index, key) in keys.enumerated() {
            #expect(try client.get("/q", fields: "apikey: \(key.text)\r\n").status == (index == 0 ? 401 : 200))
        }
        #expect(try client.get("/p").status == 200)
        #expect(kept.requests.count == 49 && other.requests.count == 1)
    }
}
