import HTTP
import Model

/// Finds the route of one file for a request, by the precedence that `Route` describes.
///
/// A depth-first search of the trie visits paths from the most to the least specific. It skips every subtree without a
/// higher priority than the best match so far, so in a configuration without priorities the first match ends it.
struct RouteMatcher {
    typealias Match = UnsafePointer<RouteCandidate>

    private let trie: RouteTrie
    private let candidates: UnsafeBufferPointer<RouteCandidate>
    /// The index in `candidates` at which those of each node start.
    private let candidateStarts: UnsafeBufferPointer<Int32>
    private let anyHostRoot: UnsafePointer<RouteTrie.Node>?
    private let everyHostRoot: UnsafePointer<RouteTrie.Node>?
    private let maxPriority: Int16

    /// Builds the matcher. Plan indices number all pairs of route and path, in the order of the routes and then of
    /// their paths.
    init(
        _ routes: [Route], providers: [AuthProvider], as interpretation: BackendPathInterpretation = [],
        in arena: MemoryArena
    ) {
        let builder = RouteMatcherBuilder(routes, providers: providers, as: interpretation, in: arena)
        let (all, starts) = builder.candidates()
        trie = RouteTrie(builder.trie, in: arena)
        candidates = arena.copy(all)
        candidateStarts = arena.copy(starts)
        anyHostRoot = trie.root(.any, host: .empty)
        everyHostRoot = trie.root(.every, host: .empty)
        maxPriority = all.map(\.priority).max() ?? 0
    }

    /// Returns the best matching route, and the rank of the host on which it has won.
    ///
    /// - Parameter isPreferred: Breaks ties between routes whose paths are equal only under a
    ///   `BackendPathInterpretation`. Under `repeatedValues`, it also decides conditions that only some values meet.
    func match(
        _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, preferring isPreferred: (Int32) -> Bool
    ) -> (candidate: Match, hostRank: Int16)? {
        var best: Match?
        trie.forEachRoot(of: UnsafeRawBufferPointer(rebasing: request.source[request.head.host.range])) { root in
            search(root, from: 0, request, fields, isPreferred, &best)
            return best?.pointee.priority != maxPriority
        }
        if let host = best, let other = everyHostMatch(request, fields, preferring: isPreferred),
            (other.pointee.priority, other.pointee.pathRank) > (host.pointee.priority, host.pointee.pathRank)
        {
            // A route without a host can still have a higher priority than both.
            best = other
            if let anyHostRoot { search(anyHostRoot, from: 0, request, fields, isPreferred, &best) }
            return best.map { winner in (winner, winner == other ? host.pointee.hostRank : winner.pointee.hostRank) }
        }
        if let anyHostRoot { search(anyHostRoot, from: 0, request, fields, isPreferred, &best) }
        return best.map { ($0, $0.pointee.hostRank) }
    }

    var hasEveryHostRoutes: Bool { everyHostRoot != nil }

    /// Returns the best matching route among those with `everyHost`.
    @inline(__always)
    func everyHostMatch(
        _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, preferring isPreferred: (Int32) -> Bool
    ) -> Match? {
        var best: Match?
        if let everyHostRoot { search(everyHostRoot, from: 0, request, fields, isPreferred, &best) }
        return best
    }

    /// Returns whether a route of `host` has a path that starts with a literal segment and covers `path`, whatever its
    /// conditions are.
    func hasSpecificRoute(host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer) -> Bool {
        func covers(_ node: UnsafePointer<RouteTrie.Node>, from start: Int) -> Bool {
            if start > 0, candidates(at: node).contains(where: { !$0.isExact || start == path.count }) { return true }
            guard start < path.count else { return false }
            var end = start
            let segment = path.segment(after: &end)
            if let child = trie.literalChild(of: node, segment), covers(child, from: end) { return true }
            return start > 0 && trie.parameterChild(of: node).map { covers($0, from: end) } == true
        }
        var isCovered = anyHostRoot.map { covers($0, from: 0) } ?? false
        trie.forEachRoot(of: host) { root in
            isCovered = isCovered || covers(root, from: 0)
            return !isCovered
        }
        return isCovered
    }

    /// Replaces `best` if a route at or below `node` matches and takes precedence over it.
    ///
    /// - Parameter start: The offset in the request's path at which the segments that led to `node` end.
    private func search(
        _ node: UnsafePointer<RouteTrie.Node>, from start: Int, _ request: RouteMatchInput,
        _ fields: borrowing HeaderFieldTable, _ isPreferred: (Int32) -> Bool, _ best: inout Match?
    ) {
        if let best, best.pointee.priority >= node.pointee.maxPriority { return }
        if start < request.path.count, node.pointee.hasChildren {
            var end = start
            let segment = request.path.segment(after: &end)
            if let child = trie.literalChild(of: node, segment) {
                search(child, from: end, request, fields, isPreferred, &best)
            }
            if !segment.isEmpty, let child = trie.parameterChild(of: node) {
                search(child, from: end, request, fields, isPreferred, &best)
            }
            if let best, best.pointee.priority >= node.pointee.maxPriority { return }
        }
        let candidates = candidates(at: node)
        var match: Match?
        for index in candidates.indices {
            let candidate = candidates.baseAddress! + index
            if let best, best.pointee.priority >= candidate.pointee.priority { break }
            if match?.pointee.configuredPath != candidate.pointee.configuredPath,
                candidate.pointee.matches(request, fields, isWholePath: start == request.path.count, isPreferred)
            {
                match = candidate
                if isPreferred(candidate.pointee.planIndex) { break }
            }
            if match != nil, !candidate.pointee.tiesWithNext { break }
        }
        best = match ?? best
    }

    @inline(__always)
    private func candidates(at node: UnsafePointer<RouteTrie.Node>) -> UnsafeBufferPointer<RouteCandidate> {
        let id = Int(node.pointee.id)
        return UnsafeBufferPointer(rebasing: candidates[Int(candidateStarts[id])..<Int(candidateStarts[id &+ 1])])
    }
}
