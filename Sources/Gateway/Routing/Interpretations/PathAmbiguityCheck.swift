/// Detects requests that could bypass access rules because a backend interprets the path as that of a better-protected
/// route.
///
/// A backend that transforms request paths treats its own paths the same way, so each interpretation is matched against
/// routes whose paths have been transformed likewise.
struct PathAmbiguityCheck {
    struct Conflict {
        var reading: PathInterpretation
        /// The index of the route plan that the request matches under this interpretation.
        var target: Int32
    }

    private struct RouteAccess {
        var requirements: UnsafePointer<AccessRequirements>
        /// The path transformations that the route's backends may apply, according to its `pathReadings`.
        var steps: PathInterpretation
    }

    private let targets: UnsafeBufferPointer<RouteAccess>
    /// The transformations that change the path of at least one route.
    private let routeSteps: PathInterpretation
    /// The transformations that change the path of a protected route. Under these, even an ordinary request path can
    /// match that route.
    private let protectedSteps: PathInterpretation
    /// A route matcher for each subset of `routeTransformations`, indexed by the subset's raw value.
    private let matchers: UnsafeBufferPointer<RouteMatcher>

    /// Returns nil if no request can have a conflict, as in a configuration without access rules.
    ///
    /// - Parameter matcher: The matcher for the untransformed `routes`.
    init?(_ routes: [Route], rateLimits: [RateLimit], matcher: RouteMatcher, in memory: MemoryArena) {
        let dryRuns = Set(rateLimits.filter(\.isDryRun).map(\.name))
        let sources = routes.map { AccessRequirements.Settings($0, dryRuns: dryRuns) }
        guard sources.contains(where: { !$0.isOpen }), sources.contains(where: { $0 != sources[0] }) else { return nil }
        var compiler = AccessRequirements.Compiler(in: memory)
        var targets: [RouteAccess] = []
        var (routeSteps, protectedSteps): (PathInterpretation, PathInterpretation) = ([], [])
        for (route, source) in zip(routes, sources) {
            let kinds = route.upstreams.isEmpty ? [] : route.behavior.pathReadings
            let target = RouteAccess(requirements: compiler.compile(source), steps: PathInterpretation(kinds.map { PathInterpretation($0) }))
            targets += repeatElement(target, count: route.paths.count)
            let steps = PathInterpretation(changingPathsOf: route)
            routeSteps.formUnion(steps)
            if source.isOpen { continue }
            protectedSteps.formUnion(steps)
            if let regex = route.match.path, (try? LinearRegex(regex))?.demandsCapitals == true {
                protectedSteps.insert(.pathCase)
            }
        }
        var matchers = [RouteMatcher](repeating: matcher, count: Int(routeSteps.rawValue) + 1)
        for reading in routeSteps.combinations {
            matchers[Int(reading.rawValue)] = RouteMatcher(routes.map(reading.applied), in: memory)
        }
        self.targets = memory.copy(targets)
        self.routeSteps = routeSteps
        self.protectedSteps = protectedSteps
        self.matchers = memory.copy(matchers)
    }

    /// Returns an interpretation under which the request matches a stricter route, or nil if there is none.
    ///
    /// - Parameter matched: The index of the route plan that the request matches under the gateway's own
    ///   interpretation.
    @inline(__always)
    func conflict(of request: RouteMatchInput, _ fields: borrowing FieldTable, with own: Int32) -> Conflict? {
        var steps = protectedSteps.union(PathInterpretation(changing: request.path.bytes))
        if request.head.traits.method == .other, request.method.contains(where: { $0 != $0.uppercased }) {
            steps.insert(.methodCase)
        }
        return steps.isEmpty ? nil : search(steps, request, fields, targets[Int(own)])
    }

    /// Whether the request should go to the conflicting route instead of being refused. Servlet containers append
    /// `;jsessionid=…` to their own links, so a parameter in the last segment is ordinary traffic.
    @inline(never)
    func isTaken(
        by conflict: Conflict, insteadOf own: Int32, _ request: RouteMatchInput, _ fields: borrowing FieldTable
    ) -> Bool {
        let parameters = request.source[request.head.path.range].drop { $0 != .semicolon }
        return conflict.reading == .rawParameters && !parameters.isEmpty && !parameters.contains(.slash)
            && targets[Int(conflict.target)].requirements.pointee.imply(targets[Int(own)].requirements.pointee)
            && self.conflict(of: request, fields, with: conflict.target) == nil
    }

    @inline(never)
    private func search(
        _ steps: PathInterpretation, _ request: RouteMatchInput, _ fields: borrowing FieldTable, _ own: RouteAccess
    ) -> Conflict? {
        let sent = UnsafeRawBufferPointer(rebasing: request.source[request.head.path.range])
        func isStricter(_ target: Int32) -> Bool {
            let other = targets[Int(target)].requirements
            return other != own.requirements && !own.requirements.pointee.imply(other.pointee)
        }
        var request = request
        for reading in steps.intersection(own.steps).combinations {
            let count = reading.write(sent, into: fields.readPath)
            request.path = UnsafeRawBufferPointer(rebasing: fields.readPath[..<count])
            request.reading = reading
            let matcher = matchers[Int(reading.intersection(routeSteps).rawValue)]
            if let target = matcher.target(of: request, fields, preferring: isStricter), isStricter(target) {
                return Conflict(reading: reading, target: target)
            }
        }
        return nil
    }
}
