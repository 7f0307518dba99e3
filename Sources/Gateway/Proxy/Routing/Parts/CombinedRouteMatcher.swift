import HTTP
import Model

/// Finds the route for a request among the routes of all files.
///
/// Each file chooses among its own routes, by priority, specificity and order. Between files only specificity counts,
/// and the earlier file wins a tie. A route with `everyHost` keeps its requests from all parts but its own.
/// Plan indices run through all files.
struct CombinedRouteMatcher {
    private struct File {
        var matcher: RouteMatcher
        var firstPlanIndex: Int32
    }

    private struct Match {
        var candidate: RouteMatcher.Match
        var hostRank: Int16
        var planIndex: Int32
        var file: Int32

        /// Returns a positive number if this match is more specific, and zero if the two are equally specific.
        func compare(with other: Match) -> Int {
            if hostRank != other.hostRank { return Int(hostRank) - Int(other.hostRank) }
            let (own, others) = (candidate.pointee, other.candidate.pointee)
            let byPath = own.comparePath(with: others)
            if byPath != 0 { return byPath }
            // A route with `everyHost` competes with its rival's host rank, but loses a tie.
            if own.hostRank != others.hostRank { return Int(own.hostRank) - Int(others.hostRank) }
            return own.precedence == others.precedence ? 0 : own.precedence > others.precedence ? 1 : -1
        }
    }

    /// The main file, followed by the parts.
    private let files: UnsafeBufferPointer<File>
    /// The index of the parts, or nil if there are none.
    private let index: UnsafePointer<PartIndex>?
    private let hasEveryHostRoutes: Bool

    init(
        _ files: [RouteFileMatchers], as interpretation: BackendPathInterpretation = [],
        index: UnsafePointer<PartIndex>?,
        in arena: MemoryArena
    ) {
        var planCount: Int32 = 0
        self.files = arena.copy(
            files.map { file in
                defer { planCount += Int32(file.hasCORS.count) }
                return File(matcher: file.matcher(as: interpretation), firstPlanIndex: planCount)
            })
        self.index = index
        hasEveryHostRoutes = self.files.contains(where: \.matcher.hasEveryHostRoutes)
    }

    /// Returns the plan index of the best matching route, or nil if no route matches.
    ///
    /// - Parameters:
    ///   - isServedByPart: Whether `request` is an interpretation of one that a part gets. That part's
    ///     preferred routes then count despite `everyHost`, because they protect its backends.
    ///   - isPreferred: Breaks ties between routes whose paths are equal only under a `BackendPathInterpretation`.
    @inline(__always)
    func planIndex(
        of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable,
        isServedByPart: Bool = false, preferring isPreferred: (Int32) -> Bool = { _ in true }
    ) -> Int32? {
        guard index == nil else {
            return planIndexAmongFiles(of: request, fields, isServedByPart: isServedByPart, isPreferred)
        }
        return files[0].matcher.match(request, fields, preferring: isPreferred)?.candidate.pointee.planIndex
    }

    /// See `RouteMatcher.hasSpecificRoute`.
    func hasSpecificRoute(host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer) -> Bool {
        var isFound = false
        forEachFile(host: host, path: path, requestedPath: path) {
            isFound = isFound || files[$0].matcher.hasSpecificRoute(host: host, path: path)
        }
        return isFound
    }

    @inline(never)
    private func planIndexAmongFiles(
        of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, isServedByPart: Bool,
        _ isPreferred: (Int32) -> Bool
    ) -> Int32? {
        guard let best = bestMatch(of: request, fields, isPreferred, among: { _ in true }) else { return nil }
        guard hasEveryHostRoutes, best.file != 0 else { return best.planIndex }
        if isServedByPart, isPreferred(best.planIndex) { return best.planIndex }
        func reserves(_ file: Int) -> Bool {
            everyHostMatch(in: file, request, fields, isPreferred)?.pointee.reservesRequests == true
        }
        if reserves(0) { return bestMatch(of: request, fields, isPreferred) { file in file == 0 }?.planIndex }
        var isReservedByPart: Bool = false
        forEachFile(of: request, fields) { file in isReservedByPart = isReservedByPart || file != 0 && reserves(file) }
        guard isReservedByPart else { return best.planIndex }
        return bestMatch(of: request, fields, isPreferred) { file in file == 0 || reserves(file) }?.planIndex
    }

    private func bestMatch(
        of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, _ isPreferred: (Int32) -> Bool,
        among competes: (_ file: Int) -> Bool
    ) -> Match? {
        var best: Match?
        func consider(_ candidate: RouteMatcher.Match, hostRank: Int16, in file: Int) {
            let match = Match(
                candidate: candidate, hostRank: hostRank,
                planIndex: files[file].firstPlanIndex + candidate.pointee.planIndex, file: Int32(file))
            if let rival = best {
                let order = match.compare(with: rival)
                if order < 0 { return }
                if order == 0 {
                    let (own, others) = (isPreferred(match.planIndex), isPreferred(rival.planIndex))
                    if own == others ? rival.file <= match.file : others { return }
                }
            }
            best = match
        }
        forEachFile(of: request, fields) { file in
            let first = files[file].firstPlanIndex
            guard competes(file),
                let match = files[file].matcher.match(request, fields, preferring: { isPreferred(first + $0) })
            else { return }
            consider(match.candidate, hostRank: match.hostRank, in: file)
        }
        guard hasEveryHostRoutes, let winner = best, winner.hostRank > 0 else { return best }
        forEachFile(of: request, fields) { file in
            guard file != Int(winner.file), competes(file),
                let match = everyHostMatch(in: file, request, fields, isPreferred)
            else { return }
            consider(match, hostRank: winner.hostRank, in: file)
        }
        return best
    }

    private func everyHostMatch(
        in file: Int, _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, _ isPreferred: (Int32) -> Bool
    ) -> RouteMatcher.Match? {
        let first: Int32 = files[file].firstPlanIndex
        return files[file].matcher.everyHostMatch(request, fields) { index in isPreferred(first + index) }
    }

    @inline(__always)
    private func forEachFile(of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, _ body: (Int) -> Void) {
        forEachFile(
            host: UnsafeRawBufferPointer(rebasing: request.source[request.head.host.range]), path: request.path,
            requestedPath: request.head.normalizedPath(of: request.source, fields), body)
    }

    @inline(__always)
    private func forEachFile(
        host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer, requestedPath: UnsafeRawBufferPointer,
        _ body: (Int) -> Void
    ) {
        body(0)
        index?.pointee.forEachPart(host: host, path: path, requestedPath: requestedPath, body)
    }
}
