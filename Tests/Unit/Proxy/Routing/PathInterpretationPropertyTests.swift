import Model
import Posix
import Proxy
import Testing

/// Compares the router with a model that works on lists of segments, tries every path interpretation and searches all
/// routes.
@Suite struct PathInterpretationPropertyTests {
    /// Each level admits fewer clients than the one before.
    private enum Protection: Int, CaseIterable {
        case open, anyConsumer, oneConsumer, closed
    }

    private struct ModelBackend {
        var decodesSlashes = false, decodesBackslashes = false
        var stripsBeforeDecoding = false, stripsAfterDecoding = false
        var ignoresCase = false, keepsRevealedDots = false

        static let all = (0..<64).map { bits in
            ModelBackend(
                decodesSlashes: bits & 1 != 0, decodesBackslashes: bits & 2 != 0, stripsBeforeDecoding: bits & 4 != 0,
                stripsAfterDecoding: bits & 8 != 0, ignoresCase: bits & 16 != 0, keepsRevealedDots: bits & 32 != 0)
        }

        func isCovered(_ interpretations: [PathInterpretationKind]) -> Bool {
            (interpretations.contains(.slashes) || !decodesSlashes && !decodesBackslashes)
                && (interpretations.contains(.parameters) || !stripsBeforeDecoding && !stripsAfterDecoding)
                && (interpretations.contains(.letterCase) || !ignoresCase)
        }

        /// Returns the segments that this backend sees. `path` is a list of tokens, each a character or its
        /// percent-encoding. An empty last segment stands for a trailing slash.
        func segments(of path: [String]) -> [String] {
            var parts = Self.resolved(
                path.split(separator: "/", omittingEmptySubsequences: false).dropFirst().map(Array.init))
            if stripsBeforeDecoding { parts = parts.map { Array($0.prefix { $0 != ";" }) } }
            let decoded = ["%3B": ";", "%41": "A", "%2f": "%2F"]
            parts = parts.flatMap { part in
                part.map { decoded[$0] ?? $0 }.split(omittingEmptySubsequences: false) {
                    $0 == "%2F" && decodesSlashes || $0 == "%5C" && decodesBackslashes
                }.map(Array.init)
            }
            if stripsAfterDecoding { parts = parts.map { Array($0.prefix { $0 != ";" }) } }
            if !keepsRevealedDots { parts = Self.resolved(parts) }
            let texts = parts.map { ignoresCase ? $0.joined().lowercased() : $0.joined() }
            return texts.dropLast().filter { !$0.isEmpty } + texts.suffix(1)
        }

        private static func resolved(_ segments: [[String]]) -> [[String]] {
            var result: [[String]] = []
            for (index, segment) in segments.enumerated() {
                let isDots = segment == ["."] || segment == [".", "."]
                if segment == [".", "."] { _ = result.popLast() }
                if !isDots { result.append(segment) } else if index == segments.count - 1 { result.append([]) }
            }
            return result
        }
    }

    private struct ModelRoute {
        var path: [String]
        var isExact: Bool
        var protection: Protection
        var interpretations: [PathInterpretationKind]

        var route: Route {
            let behavior = RouteBehavior(
                auth: protection == .anyConsumer || protection == .oneConsumer ? [.key] : [],
                consumers: protection == .oneConsumer ? ["ann"] : [], pathReadings: interpretations)
            return Route(
                paths: [path.joined()], pathType: isExact ? .exact : .prefix,
                action: protection == .closed ? .respond(FixedRouteResponse(status: 403)) : .upstream("a"),
                behavior: behavior)
        }

        /// Returns nil if the route does not match.
        func specificity(for request: [String], _ backend: ModelBackend) -> Int? {
            let routeSegments = backend.segments(of: path)
            if isExact { return routeSegments == request ? Int.max : nil }
            let prefix = routeSegments.filter { !$0.isEmpty }
            return request.starts(with: prefix) ? prefix.count : nil
        }
    }

    private func winners(_ routes: [ModelRoute], _ path: [String], _ backend: ModelBackend) -> [Int] {
        let request = backend.segments(of: path)
        let scores = routes.map { $0.specificity(for: request, backend) }
        guard let best = scores.compactMap({ $0 }).max() else { return [] }
        return scores.indices.filter { scores[$0] == best }
    }

    private func pick<Element>(_ elements: [Element], _ random: inout RandomSource) -> Element {
        elements[Int(random.next() % UInt64(elements.count))]
    }

    private func makeRoutes(_ random: inout RandomSource) -> [ModelRoute] {
        let names = [["a"], ["a"], ["b"], ["b"], ["A"], ["a", ";", "b"], ["a", "%2F", "b"], ["b", "%5C"]]
        var routes: [ModelRoute] = []
        for index in 0..<5 {
            let depth = index == 0 ? 0 : pick([1, 1, 2], &random)
            let path = (0..<depth).flatMap { _ in ["/"] + pick(names, &random) }
            let route = ModelRoute(
                path: path.isEmpty ? ["/"] : path, isExact: index > 0 && random.below(4) == 0,
                protection: pick([.open, .open] + Protection.allCases, &random),
                interpretations: PathInterpretationKind.allCases.filter { _ in random.below(6) != 0 })
            if !routes.contains(where: { $0.path == route.path && $0.isExact == route.isExact }) {
                routes.append(route)
            }
        }
        return routes
    }

    private func makePath(_ random: inout RandomSource) -> [String] {
        let names = [["a"], ["a"], ["b"], ["b"], ["A"], ["%41"], ["B"], [], [".", "."], ["."], ["long-segment"]]
        let separators = ["/", "/", "/", "/", "%2F", "%2f", "%5C", ";", ";", "%3B"]
        let count = pick([0, 1, 2, 3, 4], &random)
        let first = ["/"] + pick(names, &random)
        return first + (0..<count).flatMap { _ in [pick(separators, &random)] + pick(names, &random) }
    }

    @Test(arguments: 1...UInt64(isOptimizedBuild ? 2 : 1))
    func routerRejectsExactlyWhatModelRejects(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var (rejected, served) = (0, 0)
        for _ in 0..<60 {
            let routes = makeRoutes(&random)
            let finder = StandaloneRouteMatcher(routes.map(\.route))
            for _ in 0..<20 {
                let path = makePath(&random)
                guard let request = try? SyntheticRequest(method: "GET", url: "http://a" + path.joined()) else {
                    #expect(path.contains("."), "the parser refuses \(path.joined())")
                    continue
                }
                var index = try #require(winners(routes, path, ModelBackend()).first)
                let match = try #require(finder.find(request))
                let table = routes.map { "\($0.route.label) \($0.protection) \($0.interpretations)" }
                if match.route != index {
                    // Only a parameter in the last segment may lead to another route, and only to a stricter one.
                    let sent = ModelBackend().segments(of: path.map { $0 == "%3B" ? "x" : $0 })
                    #expect(sent.firstIndex { $0.contains(";") } == sent.count - 1, "\(path.joined())")
                    #expect(winners(routes, path, ModelBackend(stripsBeforeDecoding: true)).contains(match.route))
                    #expect(routes[match.route].protection.rawValue > routes[index].protection.rawValue)
                    #expect(match.conflict == nil)
                    index = match.route
                }
                let matchedRoute = routes[index]
                let isAmbiguous = ModelBackend.all.contains { backend in
                    backend.isCovered(matchedRoute.interpretations)
                        && winners(routes, path, backend).contains {
                            routes[$0].protection.rawValue > matchedRoute.protection.rawValue
                        }
                }
                #expect((match.conflict != nil) == isAmbiguous, "\(path.joined()) in \(table)")
                if isAmbiguous { rejected += 1 } else { served += 1 }
            }
        }
        #expect(rejected > 50 && served > 500, "both outcomes are common")
    }
}
