/// The routes of the main file or of one part, with what a node needs to know about all of them. A change therefore
/// costs in proportion to the file that it changes, and not to all routes.
package struct RoutesOfFile: Equatable, Sendable {
    /// The name of the part, or `PartName.main`.
    package let name: String
    package let routes: [Route]
    package private(set) var upstreams: Set<String> = []
    /// The upstreams without those to which a split gives the weight 0.
    fileprivate var servingUpstreams: Set<String> = []
    /// The directories from which files are served, each with its fallback files.
    package private(set) var fileRoots: [String: Set<String>] = [:]
    /// The groups in the routes' `consumers`, as `group:NAME`.
    private(set) var groups: Set<String> = []
    /// The distinct values of the routes' `listeners`.
    package private(set) var listenerLists: Set<[String]> = []
    package private(set) var usesCache = false
    package private(set) var usesBuffering = false
    package private(set) var usesClientCertificates = false
    package private(set) var hidesQueries = false
    private(set) var refersToSecrets = false

    init(_ name: String, _ routes: [Route]) {
        (self.name, self.routes) = (name, routes)
        for route in routes {
            upstreams.formUnion(route.upstreams)
            servingUpstreams.formUnion(route.action.shares?.filter { $0.weight > 0 }.map(\.upstream) ?? route.upstreams)
            if let files = route.files {
                // The check of a root does not follow links out of it.
                fileRoots[files.root, default: []].formUnion(
                    files.followsLinks ? [] : files.fallback.map { [$0] } ?? [])
            }
            groups.formUnion(ConsumerSelector.assertableGroups(among: route.behavior.accessLists.flatMap(\.consumers)))
            if !route.listeners.isEmpty { listenerLists.insert(route.listeners) }
            hidesQueries = hidesQueries || !route.hiddenQuery.isEmpty
            usesCache = usesCache || route.behavior.cache != nil
            usesBuffering = usesBuffering || route.behavior.buffering.isRequested
            refersToSecrets = refersToSecrets || route.refersToSecrets
            usesClientCertificates =
                usesClientCertificates || route.captures.contains { $0.source == .clientCertificate }
        }
    }

    /// Arrays that share their storage are compared in constant time.
    package static func == (left: Self, right: Self) -> Bool { left.name == right.name && left.routes == right.routes }
}

extension [Route] {
    /// The main file comes first, even if it has no routes.
    package var byFile: [RoutesOfFile] {
        var files: [RoutesOfFile] = []
        var (part, start): (String?, Int) = (nil, 0)
        for index in indices where self[index].part != part {
            files.append(RoutesOfFile(part ?? PartName.main, Array(self[start..<index])))
            (part, start) = (self[index].part, index)
        }
        return files + [RoutesOfFile(part ?? PartName.main, start == 0 ? self : Array(self[start...]))]
    }
}

extension GatewayConfiguration {
    /// The routes in file order, which only decides between equally specific ones; see `Route`.
    ///
    /// - Complexity: With parts, each access copies all routes. Use `routesByFile` for work that every change repeats.
    package var routes: [Route] {
        get {
            let files = routesByFile.filter { !$0.routes.isEmpty }
            return files.count == 1 ? files[0].routes : files.flatMap(\.routes)
        }
        set { routesByFile = newValue.byFile }
    }

    /// The upstreams that get requests or TCP connections, apart from mirrored ones.
    package var routedUpstreams: Set<String> { routesByFile.reduce(forwardedUpstreams) { $0.union($1.upstreams) } }

    /// The idle sides of blue-green deployments.
    package var zeroWeightUpstreams: Set<String> {
        let others: Set<String> = forwardedUpstreams.union(neededUpstreams).union(authProviders.flatMap(\.upstreams))
        return routedUpstreams.subtracting(routesByFile.reduce(others) { $0.union($1.servingUpstreams) })
    }

    package var fileRoots: [String: Set<String>] {
        routesByFile.reduce(into: [:]) { $0.merge($1.fileRoots) { $0.union($1) } }
    }

    mutating func appendToMainFile(_ routes: [Route]) {
        routesByFile[0] = RoutesOfFile(PartName.main, routesByFile[0].routes + routes)
    }
}
