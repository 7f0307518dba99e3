import HTTP
import Model

/// Sorts the paths of all routes into a trie, and orders the candidates at each node.
struct RouteMatcherBuilder {
    private struct Entry {
        var candidate: RouteCandidate
        /// The criteria that order the candidates of a node. The highest is tried first.
        var precedence: (priority: Int, exact: Int, regexes: Int, rank: Int, caseSensitive: Int)
        /// One number for each segment, and one for the end of the path. The lexicographic order is their specificity.
        var shape: [UInt8]
    }

    private(set) var trie = RouteTrie.Builder()
    private var entries: [[Entry]] = []
    private var conditions: [CompiledRouteConditions.Settings: UnsafePointer<CompiledRouteConditions>] = [:]
    private var regexes: [String: UnsafePointer<CompiledRegex>] = [:]
    private var configuredPaths: [[[UInt8]?]: Int32] = [:]
    private var planIndex: Int32 = 0
    private let providers: [AuthProvider]
    private let arena: MemoryArena

    init(
        _ routes: [Route], providers: [AuthProvider], as interpretation: BackendPathInterpretation,
        in arena: MemoryArena
    ) {
        self.providers = providers
        self.arena = arena
        for route in routes {
            for path in route.paths { add(PathPattern(path), of: route, as: interpretation) }
        }
    }

    /// Returns the candidates of all nodes, and for each node ID the index of its first one. A last index ends the list.
    func candidates() -> (all: [RouteCandidate], starts: [Int32]) {
        let shapes = Set(entries.joined().map(\.shape)).sorted { $0.lexicographicallyPrecedes($1) }
        let ranks = Dictionary(uniqueKeysWithValues: zip(shapes, Int32(0)...))
        var (all, starts): ([RouteCandidate], [Int32]) = ([], [0])
        for node in entries {
            // The sort is stable, so the order of the file decides among equal candidates.
            let sorted = node.sorted { $0.precedence > $1.precedence }
            for (index, entry) in sorted.enumerated() {
                var candidate = entry.candidate
                candidate.pathRank = ranks[entry.shape]!
                candidate.tiesWithNext = index + 1 < sorted.count && sorted[index + 1].precedence == entry.precedence
                all.append(candidate)
            }
            starts.append(Int32(all.count))
        }
        return (all, starts)
    }

    private mutating func add(_ configured: PathPattern, of route: Route, as interpretation: BackendPathInterpretation)
    {
        let isExact = route.pathType == .exact
        let pattern = interpretation.applied(to: configured)
        let segments = isExact ? pattern.segments[...] : pattern.prefixSegments
        let labels = segments.map(\.label)
        let regexCount = segments.count { $0.regex != nil }
        let hasUppercase = labels.contains { $0?.contains { $0 != $0.lowercased } == true }
        let candidate = RouteCandidate(
            planIndex: planIndex, priority: Int16(route.priority), isExact: isExact,
            isCaseSensitive: route.isCaseSensitive,
            alwaysTestsSegments: regexCount > 0 || route.isCaseSensitive && hasUppercase,
            configuredPath: id(of: configured), segmentTests: arena.copy(zip(segments, labels).map { test($0, $1) }),
            conditions: compiledConditions(of: route), conditionRank: route.rank)
        var entry = Entry(
            candidate: candidate,
            precedence: (
                route.priority, isExact ? 1 : 0, regexCount, candidate.conditionRank, route.isCaseSensitive ? 1 : 0
            ),
            shape: labels.map { $0 == nil ? 2 : 3 } + [isExact ? 1 : 0])
        for (scope, host) in route.hosts.flatMap({ $0.scopes(ofEvery: route.everyHost) }) {
            let node = trie.add(scope, host: host, segments: labels, priority: candidate.priority)
            entries += repeatElement([], count: trie.count - entries.count)
            entry.candidate.hostRank = scope == .exact ? .max : Int16(host.utf8.count)
            entries[node].append(entry)
        }
        planIndex += 1
    }

    private mutating func id(of pattern: PathPattern) -> Int32 {
        let labels = pattern.segments.map(\.label)
        let id = configuredPaths[labels] ?? Int32(configuredPaths.count)
        configuredPaths[labels] = id
        return id
    }

    private mutating func test(_ segment: PathPattern.Segment, _ label: [UInt8]?) -> RouteCandidate.SegmentTest {
        if let label { return .literal(arena.copy(String(decoding: label, as: UTF8.self))) }
        guard let source = segment.regex else { return .any }
        let regex = regexes[source] ?? arena.copy(CompiledRegex(source: source, in: arena))
        regexes[source] = regex
        return .regex(regex)
    }

    private mutating func compiledConditions(of route: Route) -> UnsafePointer<CompiledRouteConditions>? {
        guard let settings = CompiledRouteConditions.Settings(route, providers: providers) else { return nil }
        let compiled = conditions[settings] ?? arena.copy(CompiledRouteConditions(settings, in: arena))
        conditions[settings] = compiled
        return compiled
    }
}

extension HostPattern {
    func scopes(ofEvery everyHost: Bool) -> [(RouteTrie.HostScope, String)] {
        switch self {
        case .exact(let name): [(.exact, name)]
        case .wildcard(let name): [(.wildcard, name)]
        case .any: everyHost ? [(.any, ""), (.every, "")] : [(.any, "")]
        }
    }
}
