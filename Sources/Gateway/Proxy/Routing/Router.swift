import HTTP
import Model
import Posix

/// Selects the route for a request, and detects requests that must be refused because a backend could interpret them as
/// being for a better-protected route. Workers and `gwnode explain` both use it.
struct Router {
    struct Decision {
        /// The index in `CompiledRoutes.plans` of the matching route and path.
        var planIndex: Int32
        /// Set if a backend could interpret the request's path as that of a route with stricter access rules, in which
        /// case the request is refused.
        var conflict: PathAmbiguityCheck.Conflict?
    }

    let matcher: CombinedRouteMatcher
    /// Whether any route has a condition on a header.
    let readsHeaders: Bool
    private let ambiguityCheck: PathAmbiguityCheck?
    /// For each route plan, whether the gateway responds to CORS preflights itself.
    private let hasCORS: UnsafeBufferPointer<Bool>
    private let challenges: ChallengePaths

    /// - Parameter files: The main file, followed by the parts. They must outlive the router.
    init(_ files: [RouteFileMatchers], grants: [PartGrant], in arena: MemoryArena) {
        let index = files.count > 1 ? arena.copy(PartIndex(files, grants: grants, in: arena)) : nil
        matcher = CombinedRouteMatcher(files, index: index, in: arena)
        ambiguityCheck = PathAmbiguityCheck(files, matcher: matcher, index: index, in: arena)
        readsHeaders = files.contains(where: \.readsHeaders)
        hasCORS = arena.copy(files.flatMap(\.hasCORS))
        challenges = files[0].challenges
    }

    /// Returns nil if no route matches the request.
    ///
    /// - Parameters:
    ///   - source: The message that was parsed into `head` and `fields`.
    ///   - listener: The hash of the listener's name.
    func route(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, listener: UInt64,
        client: IPAddress, headers: UnsafeMutablePointer<BackendRequestHeaders>?
    ) -> Decision? {
        let path = head.normalizedPath(of: source, fields)
        if let planIndex = challenges.planIndex(of: path) { return Decision(planIndex: planIndex) }
        var hasMixedValues: Bool = false
        return withUnsafeMutablePointer(to: &hasMixedValues) { hasMixedValues in
            let request = RouteMatchInput(
                head: head, source: source, listener: listener, client: client, headers: headers, path: path,
                mayHaveUppercase: ByteScanner.plainPathEnd(path.bytes) < path.count,
                hasMixedValues: ambiguityCheck == nil ? nil : hasMixedValues)
            return decide(request, fields)
        }
    }

    @inline(__always)
    private func decide(_ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable) -> Decision? {
        if request.head.traits.method == .options, let planIndex = preflightPlanIndex(of: request, fields) {
            return Decision(planIndex: planIndex)
        }
        guard let planIndex = matcher.planIndex(of: request, fields) else { return nil }
        guard let conflict = ambiguityCheck?.conflict(of: request, fields, with: planIndex) else {
            return Decision(planIndex: planIndex)
        }
        guard ambiguityCheck?.mayReroute(to: conflict, insteadOf: planIndex, request) == true else {
            return Decision(planIndex: planIndex, conflict: conflict)
        }
        if ambiguityCheck?.conflict(of: request, fields, with: conflict.planIndex) == nil {
            return Decision(planIndex: conflict.planIndex)
        }
        // That search has overwritten the path of the first conflict.
        return Decision(planIndex: planIndex, conflict: ambiguityCheck?.conflict(of: request, fields, with: planIndex))
    }

    /// Returns the own path of a file that a request gets as an index or fallback, if that path has stricter access rules
    /// than the route `matched`. The result is in `fields.interpretedPath`.
    ///
    /// - Parameters:
    ///   - name: The file's path below the route's root.
    ///   - segments: The number of segments in the route's path.
    func protectedPath(
        ofFile name: UnsafeRawBufferPointer, after segments: Int, on matched: Int32, _ head: RequestHead,
        of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, listener: UInt64,
        headers: @autoclosure () -> BackendRequestHeaders
    ) -> UnsafeRawBufferPointer? {
        guard let ambiguityCheck else { return nil }
        let requested = head.normalizedPath(of: source, fields)
        let path = FileTarget.path(ofFile: name, after: segments, of: requested, into: fields.interpretedPath)
        var headers = headers()
        let isProtected = withUnsafeMutablePointer(to: &headers) { headers in
            let request = RouteMatchInput(
                head: head, source: source, listener: listener, client: headers.pointee.context.client,
                headers: headers,
                path: path, mayHaveUppercase: true)
            return ambiguityCheck.isBetterProtected(request, fields, than: matched)
        }
        return isProtected ? path : nil
    }

    /// Matches a CORS preflight as the actual request that will follow it, but only if the gateway responds to
    /// preflights on that route. Any client can send a preflight, so it must not reach a backend without meeting the
    /// route's conditions itself.
    @inline(never)
    private func preflightPlanIndex(of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable) -> Int32? {
        var actualRequest = request
        actualRequest.preflightMethod = CORSRequestFields.preflightMethod(request.head, of: request.source, fields)
        guard actualRequest.preflightMethod != nil, let planIndex = matcher.planIndex(of: actualRequest, fields) else {
            return nil
        }
        return hasCORS[Int(planIndex)] ? planIndex : nil
    }
}
