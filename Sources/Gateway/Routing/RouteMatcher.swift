/// Finds the route for a request: the most specific host with a matching path, then its longest path, then the first
/// route there whose conditions hold. Routes with more conditions are tried first.
///
/// If a path has a single route without conditions, the hash lookup alone decides.
struct RouteMatcher {
    /// The candidate routes for one host and path. A list is needed only for several routes, conditions or an exact
    /// match.
    private struct CandidateList {
        var choices: UnsafeBufferPointer<Candidate>
        /// The table value for the same host's next shorter path, which is tried if no candidate matches.
        var parent: Int32
        var parentLength: Int32
    }

    private struct Candidate {
        var target: Int32
        var isExact: Bool
        /// Whether the next candidate in the list is equally specific.
        var tiesWithNext = false
        var conditions: UnsafePointer<RouteConditions>?
    }

    private struct Match {
        var target: Int32
        var length: Int
        var isExact: Bool
    }

    private static let nothing: Int32 = -1

    /// Maps host and path to a route plan index or, for values from -2 downward, to the candidate list at index `-2 -
    /// value`.
    private let places: PathTable
    private let choices: UnsafeBufferPointer<CandidateList>
    private let hasHosts: Bool
    private let hasRoutesForEveryHost: Bool
    /// The length of the longest name after `*.`, which bounds the suffixes of a host that need a lookup.
    private let longestWildcard: Int

    /// Builds the matcher. Plan indices number all pairs of route and path, in the order of the routes and then of
    /// their paths.
    init(_ routes: [Route], in memory: MemoryArena) {
        var found: [PathTable.Key: [(rank: Int, choice: Candidate)]] = [:]
        found.reserveCapacity(routes.count)
        var target: Int32 = 0
        var known: [RouteConditions.Settings: UnsafePointer<RouteConditions>] = [:]
        for route in routes {
            let conditions = RouteConditions.Settings(route).map { source in
                let conditions = known[source] ?? memory.copy(RouteConditions(source, in: memory))
                known[source] = conditions
                return conditions
            }
            let choice = { Candidate(target: target, isExact: route.pathType == .exact, conditions: conditions) }
            for path in route.paths {
                for (scope, host) in route.hosts.flatMap({ $0.scopes(ofEvery: route.everyHost) }) {
                    found[PathTable.Key(scope, host: host, path: path), default: []].append((route.rank, choice()))
                }
                target += 1
            }
        }
        var values: [PathTable.Key: Int32] = [:]
        values.reserveCapacity(found.count)
        var withChoices: [PathTable.Key] = []
        for (key, choices) in found {
            if choices.count == 1, !choices[0].choice.isExact, choices[0].choice.conditions == nil {
                values[key] = choices[0].choice.target
            } else {
                values[key] = -2 - Int32(withChoices.count)
                withChoices.append(key)
            }
        }
        choices = memory.copy(
            withChoices.map { key in
                var sorted = found[key]!.sorted { one, two in
                    one.choice.isExact == two.choice.isExact ? one.rank > two.rank : one.choice.isExact
                }
                for index in sorted.indices.dropLast() {
                    let (one, next) = (sorted[index], sorted[index + 1])
                    sorted[index].choice.tiesWithNext =
                        one.rank == next.rank && one.choice.isExact == next.choice.isExact
                }
                let parent = sequence(first: key, next: \.parent).dropFirst().first { values[$0] != nil }
                return CandidateList(
                    choices: memory.copy(sorted.map(\.choice)), parent: parent.flatMap { values[$0] } ?? Self.nothing,
                    parentLength: Int32(parent?.pathLength ?? 0))
            })
        places = PathTable(values.map { (key: $0.key, value: $0.value) }, in: memory)
        hasHosts = routes.contains { $0.hosts != [.any] }
        hasRoutesForEveryHost = routes.contains(where: \.everyHost)
        longestWildcard = routes.lazy.flatMap(\.hosts).map(\.wildcardLength).max() ?? 0
    }

    /// Returns the plan index of the best matching route, or nil if no route matches.
    ///
    /// - Parameter isPreferred: Breaks ties between equally specific routes. In a valid configuration, routes tie only
    ///   under a `PathInterpretation` that makes their paths equal.
    func target(
        of request: RouteMatchInput, _ fields: borrowing FieldTable,
        preferring isPreferred: (Int32) -> Bool = { _ in true }
    ) -> Int32? {
        let name = UnsafeRawBufferPointer(rebasing: request.source[request.head.host.range])
        let host = name.bytes
        guard hasHosts else { return best(.any, host, from: host.byteCount, request, fields, isPreferred)?.target }
        let common =
            hasRoutesForEveryHost ? best(.every, host, from: host.byteCount, request, fields, isPreferred) : nil
        if let own = best(.exact, host, from: 0, request, fields, isPreferred) {
            return RouteMatcher.nearer(own, common)
        }
        var position = max(1, host.byteCount - longestWildcard - 1)
        while position < host.byteCount {
            if ByteScanner.byte(host, position) == .period,
                let own = best(.wildcard, host, from: position + 1, request, fields, isPreferred)
            {
                return RouteMatcher.nearer(own, common)
            }
            position += 1
        }
        return best(.any, host, from: host.byteCount, request, fields, isPreferred)?.target
    }

    /// A route for all hosts wins over the host's own route if its path is more specific.
    private static func nearer(_ own: Match, _ common: Match?) -> Int32 {
        guard let common else { return own.target }
        let isLonger = common.length > own.length || common.length == own.length && common.isExact && !own.isExact
        return isLonger ? common.target : own.target
    }

    @inline(__always)
    private func best(
        _ scope: PathTable.HostScope, _ host: RawSpan, from start: Int, _ request: RouteMatchInput,
        _ fields: borrowing FieldTable, _ isPreferred: (Int32) -> Bool
    ) -> Match? {
        let path = request.path
        guard let found = places.longest(scope, host: host, from: start, path: path.bytes) else { return nil }
        if found.value >= 0 { return Match(target: found.value, length: found.length, isExact: false) }
        return choose(found, request, fields, isPreferred)
    }

    private func choose(
        _ found: PathTable.Match, _ request: RouteMatchInput, _ fields: borrowing FieldTable,
        _ isPreferred: (Int32) -> Bool
    ) -> Match? {
        var (value, length) = (found.value, found.length)
        while value <= -2 {
            let place = choices[Int(-2 - value)]
            let isWhole = request.path.count == max(1, length)
            var match: Match?
            for choice in place.choices {
                if !choice.isExact || isWhole, choice.conditions?.pointee.hold(for: request, fields) != false {
                    match = Match(target: choice.target, length: length, isExact: choice.isExact)
                    if isPreferred(choice.target) { return match }
                }
                if match != nil, !choice.tiesWithNext { return match }
            }
            (value, length) = (place.parent, Int(place.parentLength))
        }
        return value == RouteMatcher.nothing ? nil : Match(target: value, length: length, isExact: false)
    }
}

extension HostPattern {
    fileprivate var wildcardLength: Int {
        switch self {
        case .wildcard(let name): name.utf8.count
        case .exact, .any: 0
        }
    }

    fileprivate func scopes(ofEvery everyHost: Bool) -> [(PathTable.HostScope, String)] {
        switch self {
        case .exact(let name): [(.exact, name)]
        case .wildcard(let name): [(.wildcard, name)]
        case .any: everyHost ? [(.any, ""), (.every, "")] : [(.any, "")]
        }
    }
}
