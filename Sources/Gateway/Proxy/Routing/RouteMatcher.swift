import HTTP
import Model

/// Finds the route for a request: the most specific host with a matching path, then its longest path, then the first
/// route there whose conditions hold. Routes with more conditions are tried first.
///
/// If a path has a single route without conditions, the hash lookup alone decides.
struct RouteMatcher {
    /// The candidate routes for one host and path. A list is needed only for several routes, conditions or an exact
    /// match.
    private struct CandidateList {
        var candidates: UnsafeBufferPointer<Candidate>
        /// The entry in `paths` for the same host's next shorter route path, which is tried if none of these candidate
        /// routes matches.
        var parent: Int32
        var parentLength: Int32
    }

    private struct Candidate {
        var planIndex: Int32
        var isExact: Bool
        /// Whether the next candidate route for this host and path is equally specific.
        var tiesWithNext = false
        var conditions: UnsafePointer<CompiledRouteConditions>?
    }

    private struct Match {
        var planIndex: Int32
        var length: Int
        var isExact: Bool
    }

    private static let noMatch: Int32 = -1

    /// Maps host and path to a route plan index or, for values from -2 downward, to the candidate list at index `-2 -
    /// value`.
    private let paths: PathPrefixTable
    private let candidateLists: UnsafeBufferPointer<CandidateList>
    private let hasHosts: Bool
    private let hasRoutesForEveryHost: Bool
    /// The length of the longest domain after `*.` among the routes' wildcard hosts, which bounds the suffixes of a
    /// request's host that need a lookup.
    private let maxWildcardLength: Int

    /// Builds the matcher. Plan indices number all pairs of route and path, in the order of the routes and then of
    /// their paths.
    init(_ routes: [Route], in arena: MemoryArena) {
        var found: [PathPrefixTable.Key: [(rank: Int, choice: Candidate)]] = [:]
        found.reserveCapacity(routes.count)
        var planIndex: Int32 = 0
        var compiledConditions: [CompiledRouteConditions.Settings: UnsafePointer<CompiledRouteConditions>] = [:]
        for route in routes {
            let conditions = CompiledRouteConditions.Settings(route).map { source in
                let conditions = compiledConditions[source] ?? arena.copy(CompiledRouteConditions(source, in: arena))
                compiledConditions[source] = conditions
                return conditions
            }
            let candidate = {
                Candidate(planIndex: planIndex, isExact: route.pathType == .exact, conditions: conditions)
            }
            for path in route.paths {
                for (scope, host) in route.hosts.flatMap({ $0.scopes(ofEvery: route.everyHost) }) {
                    found[PathPrefixTable.Key(scope, host: host, path: path), default: []].append(
                        (route.rank, candidate()))
                }
                planIndex += 1
            }
        }
        var values: [PathPrefixTable.Key: Int32] = [:]
        values.reserveCapacity(found.count)
        var keysWithLists: [PathPrefixTable.Key] = []
        for (key, candidates) in found {
            if candidates.count == 1, !candidates[0].choice.isExact, candidates[0].choice.conditions == nil {
                values[key] = candidates[0].choice.planIndex
            } else {
                values[key] = -2 - Int32(keysWithLists.count)
                keysWithLists.append(key)
            }
        }
        candidateLists = arena.copy(
            keysWithLists.map { key in
                var sorted = found[key]!.sorted { left, right in
                    left.choice.isExact == right.choice.isExact ? left.rank > right.rank : left.choice.isExact
                }
                for index in sorted.indices.dropLast() {
                    let (left, next) = (sorted[index], sorted[index + 1])
                    sorted[index].choice.tiesWithNext =
                        left.rank == next.rank && left.choice.isExact == next.choice.isExact
                }
                let parent = sequence(first: key, next: \.parent).dropFirst().first { values[$0] != nil }
                return CandidateList(
                    candidates: arena.copy(sorted.map(\.choice)), parent: parent.flatMap { values[$0] } ?? Self.noMatch,
                    parentLength: Int32(parent?.pathLength ?? 0))
            })
        paths = PathPrefixTable(values.map { (key: $0.key, value: $0.value) }, in: arena)
        hasHosts = routes.contains { $0.hosts != [.any] }
        hasRoutesForEveryHost = routes.contains(where: \.everyHost)
        maxWildcardLength = routes.lazy.flatMap(\.hosts).map(\.wildcardLength).max() ?? 0
    }

    /// Returns the plan index of the best matching route, or nil if no route matches.
    ///
    /// - Parameter isPreferred: Breaks ties between equally specific routes. In a valid configuration, routes tie only
    ///   under a `BackendPathInterpretation` that makes their paths equal.
    func planIndex(
        of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable,
        preferring isPreferred: (Int32) -> Bool = { _ in true }
    ) -> Int32? {
        let name = UnsafeRawBufferPointer(rebasing: request.source[request.head.host.range])
        let host = name.bytes
        guard hasHosts else {
            return bestMatch(.any, host, from: host.byteCount, request, fields, isPreferred)?.planIndex
        }
        let everyHostMatch =
            hasRoutesForEveryHost ? bestMatch(.every, host, from: host.byteCount, request, fields, isPreferred) : nil
        if let hostMatch = bestMatch(.exact, host, from: 0, request, fields, isPreferred) {
            return RouteMatcher.moreSpecific(hostMatch, everyHostMatch)
        }
        var position = max(1, host.byteCount - maxWildcardLength - 1)
        while position < host.byteCount {
            if ByteScanner.byte(host, position) == .period,
                let hostMatch = bestMatch(.wildcard, host, from: position + 1, request, fields, isPreferred)
            {
                return RouteMatcher.moreSpecific(hostMatch, everyHostMatch)
            }
            position += 1
        }
        return bestMatch(.any, host, from: host.byteCount, request, fields, isPreferred)?.planIndex
    }

    /// A route for all hosts wins over the host's own route if its path is more specific.
    private static func moreSpecific(_ hostMatch: Match, _ everyHostMatch: Match?) -> Int32 {
        guard let everyHostMatch else { return hostMatch.planIndex }
        let isMoreSpecific =
            everyHostMatch.length > hostMatch.length
            || everyHostMatch.length == hostMatch.length && everyHostMatch.isExact && !hostMatch.isExact
        return isMoreSpecific ? everyHostMatch.planIndex : hostMatch.planIndex
    }

    @inline(__always)
    private func bestMatch(
        _ scope: PathPrefixTable.HostScope, _ host: RawSpan, from start: Int, _ request: RouteMatchInput,
        _ fields: borrowing HeaderFieldTable, _ isPreferred: (Int32) -> Bool
    ) -> Match? {
        let path = request.path
        guard let found = paths.longestPrefix(scope, host: host, from: start, path: path.bytes) else { return nil }
        if found.value >= 0 { return Match(planIndex: found.value, length: found.length, isExact: false) }
        return choose(found, request, fields, isPreferred)
    }

    private func choose(
        _ found: PathPrefixTable.Match, _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable,
        _ isPreferred: (Int32) -> Bool
    ) -> Match? {
        var (value, length) = (found.value, found.length)
        while value <= -2 {
            let list = candidateLists[Int(-2 - value)]
            let isFullPath = request.path.count == max(1, length)
            var match: Match?
            for candidate in list.candidates {
                if !candidate.isExact || isFullPath,
                    candidate.conditions?.pointee.matches(for: request, fields) != false
                {
                    match = Match(planIndex: candidate.planIndex, length: length, isExact: candidate.isExact)
                    if isPreferred(candidate.planIndex) { return match }
                }
                if match != nil, !candidate.tiesWithNext { return match }
            }
            (value, length) = (list.parent, Int(list.parentLength))
        }
        return value == RouteMatcher.noMatch ? nil : Match(planIndex: value, length: length, isExact: false)
    }
}

extension HostPattern {
    fileprivate var wildcardLength: Int {
        switch self {
        case .wildcard(let name): name.utf8.count
        case .exact, .any: 0
        }
    }

    fileprivate func scopes(ofEvery everyHost: Bool) -> [(PathPrefixTable.HostScope, String)] {
        switch self {
        case .exact(let name): [(.exact, name)]
        case .wildcard(let name): [(.wildcard, name)]
        case .any: everyHost ? [(.any, ""), (.every, "")] : [(.any, "")]
        }
    }
}
