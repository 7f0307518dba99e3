import HTTP
import Model

/// The settings that restrict access to the routes of one file.
struct RouteFileAccess {
    let settings: [RouteAccessRequirements.Settings]
    /// Whether all routes have the same settings.
    let isUniform: Bool
    let isUnrestricted: Bool

    init(_ routes: [Route], rateLimits: [RateLimit]) {
        let dryRuns = Set(rateLimits.filter(\.isDryRun).map(\.name))
        let settings = routes.map { RouteAccessRequirements.Settings($0, dryRuns: dryRuns) }
        self.settings = settings
        isUniform = settings.allSatisfy { $0 == settings[0] }
        isUnrestricted = settings.allSatisfy(\.isUnrestricted)
    }
}

/// The properties of one file's routes that a `PathAmbiguityCheck` needs.
struct RouteFileInterpretations {
    private(set) var accessByPlan: [PathAmbiguityCheck.RouteAccess] = []
    /// The transformations that change the configured path of at least one route.
    private(set) var routeTransformations: BackendPathInterpretation = []
    /// The transformations that change the configured path of a route with access rules.
    private(set) var protectedTransformations: BackendPathInterpretation = []
    private(set) var imposedTransformations: BackendPathInterpretation = []

    init(_ routes: [Route], _ fileAccess: RouteFileAccess, in arena: MemoryArena) {
        var compiler = RouteAccessRequirements.Compiler(in: arena)
        for (route, settings) in zip(routes, fileAccess.settings) {
            var readings = BackendPathInterpretation(route.behavior.pathReadings.map { BackendPathInterpretation($0) })
            if !readings.isEmpty, !route.upstreams.isEmpty || route.everyHost { readings.insert(.repeatedValues) }
            var access = PathAmbiguityCheck.RouteAccess(
                requirements: compiler.compile(settings),
                transformations: route.upstreams.isEmpty && route.files == nil ? [] : readings,
                imposedTransformations: route.everyHost ? readings : [],
                scripts: FrontControllerNames.compile(route, in: arena), application: route.applicationID,
                isOfPart: route.part != nil, proxiesForPart: route.part != nil && !route.upstreams.isEmpty,
                servesForEveryHost: route.everyHost && route.servesContent)
            for path in route.paths {
                access.scriptPlaces = ScriptPlace.compile(route, path: path, in: arena)
                accessByPlan.append(access)
            }
            let transformations = BackendPathInterpretation(affectingPathsOf: route)
            routeTransformations.formUnion(transformations)
            if access.scripts.pointee.hasDirectory { protectedTransformations.insert(.script) }
            if settings.isUnrestricted { continue }
            imposedTransformations.formUnion(access.imposedTransformations)
            protectedTransformations.formUnion(transformations)
            let regexes = route.paths.flatMap { PathPattern($0).segments.map(\.regex) } + [route.match.path]
            if regexes.contains(where: { $0.flatMap { try? LinearRegex($0) }?.requiresUppercase == true }) {
                protectedTransformations.insert(.pathCase)
            }
        }
    }
}

extension Route {
    /// Identifies the files, or else the upstreams, of a route whose own path plays no part in what they get.
    fileprivate var applicationID: Int? {
        let keepsPath = filesFirst.map { $0.keepsPath || paths == ["/"] && pathType == .prefix } ?? true
        guard !upstreams.isEmpty, keepsPath, behavior.rewrite == .none, !paths.contains(where: { $0.contains("{") })
        else { return nil }
        return ((filesFirst.map { [$0.root] } ?? upstreams) + [part ?? ""]).hashValue
    }
}
