import HTTP
import Model

/// Detects requests that could bypass access rules because a backend interprets the path, or a repeated value, as that of a
/// better-protected route.
///
/// A backend that transforms request paths treats its own paths the same way, so each interpretation is matched against
/// routes whose paths have been transformed likewise.
struct PathAmbiguityCheck {
    struct Conflict {
        var interpretation: BackendPathInterpretation
        /// The index in `CompiledRoutes.plans` of the better-protected route that the request matches if a backend
        /// interprets its path this way.
        var planIndex: Int32
        /// The path as the backend reads it. It lies in `HeaderFieldTable.interpretedPath`, which the next search overwrites.
        var path: UnsafeRawBufferPointer
        /// Whether the path could stand for any page; see `ScriptPlace`. The route and the path are then the request's own.
        var hasMisplacedScriptName: Bool = false
    }

    struct RouteAccess {
        var requirements: UnsafePointer<RouteAccessRequirements>
        /// The path transformations that the route's backends may apply, according to its `pathReadings`.
        var transformations: BackendPathInterpretation
        /// The `pathReadings` of a route with `everyHost`, which a part cannot turn off.
        var imposedTransformations: BackendPathInterpretation
        var scripts: UnsafePointer<FrontControllerNames>
        /// Equal for routes that pass a path unchanged to the same application, and nil for all others.
        var application: Int?
        var isOfPart: Bool
        var proxiesForPart: Bool
        var servesForEveryHost: Bool
        var scriptPlaces: UnsafeBufferPointer<ScriptPlace> = UnsafeBufferPointer(start: nil, count: 0)
    }

    private let accessByPlan: UnsafeBufferPointer<RouteAccess>
    /// The backend path transformations, such as ignoring case, that change the configured path of at least one route.
    private let routeTransformations: BackendPathInterpretation
    /// The backend path transformations, such as ignoring case, that change the configured path of a route with access
    /// rules. Under these, even an ordinary request path can match that route.
    private let protectedTransformations: BackendPathInterpretation
    /// The `imposedTransformations` of all routes with access rules.
    private let imposedTransformations: BackendPathInterpretation
    /// A route matcher for each combination of the path transformations in `routeTransformations`, indexed by the
    /// combination's raw value.
    private let matchers: UnsafeBufferPointer<CombinedRouteMatcher>

    /// Builds the check for ambiguous request paths. Returns nil if no such path can bypass access rules, as in a
    /// configuration without any.
    ///
    /// - Parameter matcher: The matcher for the untransformed routes.
    init?(
        _ files: [RouteFileMatchers], matcher: CombinedRouteMatcher, index: UnsafePointer<PartIndex>?,
        in arena: MemoryArena
    ) {
        let access = files.map(\.access).filter { !$0.settings.isEmpty }
        guard access.contains(where: { !$0.isUnrestricted }),
            access.contains(where: { !$0.isUniform || $0.settings[0] != access[0].settings[0] })
        else { return nil }
        let interpretations = files.map(\.interpretations)
        routeTransformations = BackendPathInterpretation(interpretations.map(\.routeTransformations))
        protectedTransformations = BackendPathInterpretation(interpretations.map(\.protectedTransformations))
        imposedTransformations = BackendPathInterpretation(interpretations.map(\.imposedTransformations))
        accessByPlan = arena.copy(interpretations.flatMap(\.accessByPlan))
        var matchers = [CombinedRouteMatcher](repeating: matcher, count: Int(routeTransformations.rawValue) + 1)
        for interpretation in routeTransformations.combinations {
            matchers[Int(interpretation.rawValue)] = CombinedRouteMatcher(
                files, as: interpretation, index: index, in: arena)
        }
        self.matchers = arena.copy(matchers)
    }

    /// Returns a way in which a backend could interpret the request so that it matches a route with stricter access
    /// rules, or nil if there is none.
    ///
    /// - Parameter matched: The index of the route plan that the gateway itself matches the request to.
    @inline(__always)
    func conflict(of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, with matched: Int32) -> Conflict? {
        if accessByPlan[Int(matched)].servesForEveryHost,
            let displaced = displacedRoute(of: request, fields, in: matchers[0], by: accessByPlan[Int(matched)])
        {
            return Conflict(interpretation: [], planIndex: displaced, path: request.path)
        }
        var transformations = protectedTransformations.union(BackendPathInterpretation(affecting: request.path.bytes))
        if request.head.traits.method == .other, request.method.contains(where: { $0 != $0.uppercased }) {
            transformations.insert(.methodCase)
        }
        // An encoded slash may hide the start of the name.
        if request.path.contains(.period),
            !transformations.isDisjoint(with: [.slashes, .backslashes])
                || accessByPlan[Int(matched)].scripts.pointee.firstName(in: request.path) != nil
        {
            transformations.insert(.script)
        }
        if !transformations.isEmpty, let found = search(transformations, request, fields, accessByPlan[Int(matched)]) {
            return found
        }
        // The searches so far have evaluated every condition on which another value could change the route.
        if request.hasMixedValues?.pointee == true,
            let found = search(transformations.union(.repeatedValues), request, fields, accessByPlan[Int(matched)])
        {
            return found
        }
        return accessByPlan[Int(matched)].scriptPlaces.isEmpty ? nil : misplacedScriptName(in: request, on: matched)
    }

    @inline(never)
    private func misplacedScriptName(in request: RouteMatchInput, on matched: Int32) -> Conflict? {
        let access: RouteAccess = accessByPlan[Int(matched)]
        let rawPath: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: request.source[request.head.path.range])
        guard checkedTransformations(of: access).contains(.script),
            access.scriptPlaces.contains(where: { $0.isNameMisplaced(in: rawPath) })
        else { return nil }
        return Conflict(interpretation: .script, planIndex: matched, path: request.path, hasMisplacedScriptName: true)
    }

    private func checkedTransformations(of access: RouteAccess) -> BackendPathInterpretation {
        access.transformations.union(access.proxiesForPart ? imposedTransformations : [])
    }

    /// Returns the route of a part that loses the request to one with `everyHost`, but has further access rules.
    /// Both may lead to the same application, whatever their upstreams are called.
    @inline(never)
    private func displacedRoute(
        of request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, in matcher: CombinedRouteMatcher,
        by winner: RouteAccess
    ) -> Int32? {
        guard let planIndex = matcher.planIndex(of: request, fields, isServedByPart: true) else { return nil }
        let loser: RouteAccess = accessByPlan[Int(planIndex)]
        guard loser.isOfPart else { return nil }
        return winner.requirements.pointee.implies(loser.requirements.pointee, ignoringRateLimits: true)
            ? nil : planIndex
    }

    /// Whether a request with an ambiguous path may go to the better-protected route instead of being refused.
    /// Servlet containers append `;jsessionid=…` to their own links, so a parameter in the last segment is ordinary
    /// traffic. So is a script's name, which applications such as Nextcloud put into theirs.
    @inline(never)
    func mayReroute(to conflict: Conflict, insteadOf matched: Int32, _ request: RouteMatchInput) -> Bool {
        if conflict.hasMisplacedScriptName { return false }
        let parameters = request.source[request.head.path.range].drop { $0 != .semicolon }
        let (own, stricter) = (accessByPlan[Int(matched)], accessByPlan[Int(conflict.planIndex)])
        let isSamePage =
            conflict.interpretation == .script && own.application != nil && own.application == stricter.application
        let hasSessionID =
            conflict.interpretation == .rawParameters && !parameters.isEmpty && !parameters.contains(.slash)
        return (isSamePage || hasSessionID)
            && stricter.requirements.pointee.implies(own.requirements.pointee, ignoringRateLimits: isSamePage)
    }

    /// Whether `request` matches a route with access rules that the route `matched` lacks, unless that route has turned
    /// all `pathReadings` off.
    func isBetterProtected(_ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, than matched: Int32)
        -> Bool
    {
        let access = accessByPlan[Int(matched)]
        guard !access.transformations.isEmpty, let other = matchers[0].planIndex(of: request, fields) else {
            return false
        }
        return !access.requirements.pointee.implies(accessByPlan[Int(other)].requirements.pointee)
    }

    @inline(never)
    private func search(
        _ transformations: BackendPathInterpretation, _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable,
        _ matched: RouteAccess
    ) -> Conflict? {
        let rawPath = UnsafeRawBufferPointer(rebasing: request.source[request.head.path.range])
        func isStricter(_ planIndex: Int32) -> Bool {
            let other = accessByPlan[Int(planIndex)].requirements
            return other != matched.requirements && !matched.requirements.pointee.implies(other.pointee)
        }
        var request = request
        for interpretation in transformations.intersection(checkedTransformations(of: matched)).combinations {
            let turnedOff: BackendPathInterpretation = interpretation.subtracting(matched.transformations)
            request.interpretation = interpretation
            let matcher = matchers[Int(interpretation.intersection(routeTransformations).rawValue)]
            let scripts = interpretation.contains(.script) ? matched.scripts.pointee : nil
            for reading in 0...(scripts?.hasDirectory == true ? 1 : 0) {
                let buffer = fields.interpretedPath
                let path = UnsafeMutableRawBufferPointer(
                    rebasing: buffer[..<interpretation.write(rawPath, into: buffer)])
                let name = scripts?.firstName(in: UnsafeRawBufferPointer(path))
                let count = scripts?.remove(from: path, withDirectory: reading == 1) ?? path.count
                request.path = UnsafeRawBufferPointer(rebasing: path[..<count])
                if matched.servesForEveryHost,
                    let displaced = displacedRoute(of: request, fields, in: matcher, by: matched)
                {
                    return Conflict(interpretation: interpretation, planIndex: displaced, path: request.path)
                }
                guard
                    let planIndex = matcher.planIndex(
                        of: request, fields, isServedByPart: matched.isOfPart && turnedOff.isEmpty,
                        preferring: isStricter),
                    isStricter(planIndex), turnedOff.isSubset(of: accessByPlan[Int(planIndex)].imposedTransformations)
                else { continue }
                if let name, reading == 0,
                    isAboutFiles(planIndex, request, scriptStart: name.lowerBound, matched, fields)
                {
                    continue
                }
                return Conflict(interpretation: interpretation, planIndex: planIndex, path: request.path)
            }
        }
        return nil
    }

    /// Whether the route that a path matches without its script's name protects the files around the script, and not
    /// the script's pages.
    private func isAboutFiles(
        _ planIndex: Int32, _ request: RouteMatchInput, scriptStart: Int, _ matched: RouteAccess,
        _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        let deniesAll = accessByPlan[Int(planIndex)].requirements.pointee.deniesAll
        // A wiki refuses its directory `/maintenance`, and has the article `/index.php/Maintenance`.
        if deniesAll, request.interpretation.contains(.pathCase) { return true }
        guard deniesAll || scriptStart == request.path.count else { return false }
        var directory = request
        directory.path = UnsafeRawBufferPointer(rebasing: request.path[..<scriptStart])
        return matched.scripts.pointee.isOwnRoute && matchers[0].planIndex(of: directory, fields) == planIndex
    }
}
