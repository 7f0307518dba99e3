/// Selects the route for a request, and detects requests that must be refused because a backend could interpret them as
/// being for a better-protected route. Workers and `gwnode explain` both use it.
struct Router {
    struct Decision {
        /// The index in `RoutingTable.plans` of the matching route and path.
        var target: Int32
        /// An ambiguity in the request's path. If it is set, the request is refused.
        var conflict: PathAmbiguityCheck.Conflict?
    }

    private let matcher: RouteMatcher
    private let readings: PathAmbiguityCheck?
    /// For each route plan, whether the gateway responds to CORS preflights itself.
    private let hasCORS: UnsafeBufferPointer<Bool>

    init(_ routes: [Route], rateLimits: [RateLimit], in memory: MemoryArena) {
        matcher = RouteMatcher(routes, in: memory)
        readings = PathAmbiguityCheck(routes, rateLimits: rateLimits, matcher: matcher, in: memory)
        hasCORS = memory.copy(routes.flatMap { repeatElement($0.behavior.cors != nil, count: $0.paths.count) })
    }

    /// Returns nil if no route matches the request.
    ///
    /// - Parameters:
    ///   - source: The message that was parsed into `head` and `fields`.
    ///   - listener: The hash of the listener's name.
    func route(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, listener: UInt64
    ) -> Decision? {
        let request = RouteMatchInput(
            head: head, source: source, listener: listener, path: head.normalPath(of: source, fields))
        if head.traits.method == .options, let target = preflightTarget(of: request, fields) {
            return Decision(target: target)
        }
        guard let target = matcher.target(of: request, fields) else { return nil }
        guard let conflict = readings?.conflict(of: request, fields, with: target) else {
            return Decision(target: target)
        }
        let isTaken = readings?.isTaken(by: conflict, insteadOf: target, request, fields) == true
        return isTaken ? Decision(target: conflict.target) : Decision(target: target, conflict: conflict)
    }

    /// Matches a CORS preflight as the actual request that will follow it, but only if the gateway responds to
    /// preflights on that route. Any client can send a preflight, so it must not reach a backend without meeting the
    /// route's conditions itself.
    @inline(never)
    private func preflightTarget(of request: RouteMatchInput, _ fields: borrowing FieldTable) -> Int32? {
        var announced = request
        announced.announcedMethod = CORSRequestFields.announcedMethod(request.head, of: request.source, fields)
        guard announced.announcedMethod != nil, let target = matcher.target(of: announced, fields) else { return nil }
        return hasCORS[Int(target)] ? target : nil
    }
}
