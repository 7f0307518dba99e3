import Model
import Posix

/// The text of the main file or of a part.
package struct ConfigurationFile: Equatable, Sendable {
    /// The name of the part, or `PartName.main`.
    package var name: String
    package var source: String
    /// The file name to show in messages.
    package var displayName: String
    /// False if the text is or was in force. Rules that are newer than the text then give only warnings.
    package var isNew: Bool

    package init(name: String = PartName.main, source: String, displayName: String, isNew: Bool = true) {
        self.name = name
        self.source = source
        self.displayName = displayName
        self.isNew = isNew
    }

    /// Returns the files for texts that the cluster has accepted, given by `PartName`.
    package static func stored(_ sources: [String: String]) -> [ConfigurationFile] {
        sources.map { name, source in
            let displayName = name == PartName.main ? "the main file" : "part \(name)"
            return ConfigurationFile(name: name, source: source, displayName: displayName, isNew: false)
        }
    }
}

/// The main file and the parts, each parsed by itself, so that the next revision can reuse those that stay.
package struct AssembledConfiguration: Sendable {
    package struct File: Sendable {
        package let source: String
        /// For a part, the value also has the main file's settings; see `Schema.part`.
        package let loaded: LoadedConfiguration<GatewayConfiguration>
        /// The scope in which a part was read, or nil for the main file.
        fileprivate var scope: PartScope?
        /// A hash of each host, path and set of conditions that a route matches.
        fileprivate let matches: Set<Int>
        fileprivate let everyHostAreas: [(area: RouteArea, isExact: Bool)]
        /// The paths of a part, each with the index of its route.
        fileprivate let partPaths: [(area: RouteArea, path: String, route: Int)]

        fileprivate init(_ source: String, _ loaded: LoadedConfiguration<GatewayConfiguration>, _ scope: PartScope?) {
            self.source = source
            self.loaded = loaded
            self.scope = scope
            matches = Set(loaded.value.routes.flatMap(\.matchHashes))
            everyHostAreas = loaded.value.routes.flatMap(\.everyHostAreas)
            partPaths = (scope == nil ? [] : loaded.value.routes).enumerated().flatMap { index, route in
                route.paths.map { path in (RouteArea(.any, path), path, index) }
            }
        }

        fileprivate func isParsed(from file: ConfigurationFile) -> Bool {
            !file.isNew && source.utf8.count == file.source.utf8.count && source == file.source
        }
    }

    package let main: File
    /// The usable parts. One that cannot be read keeps its previous version if that is still valid.
    package private(set) var parts: [String: File] = [:]
    package private(set) var failures: [String: ConfigurationProblems] = [:]
    /// The names of the files that had to be parsed, the main file first.
    package private(set) var parsedFiles: [String] = []
    /// This is nil until there is a part, so that a configuration without any does not pay for it.
    private var scopes: PartScopes?

    /// Throws the problems of the main file. Those of parts are in `failures`.
    ///
    /// - Parameter files: All files, of which one is the main file.
    package init(_ files: [ConfigurationFile], reusing previous: AssembledConfiguration? = nil)
        throws(ConfigurationProblems)
    {
        guard let mainFile = files.first(where: { $0.name == PartName.main }) else {
            preconditionFailure("a configuration has a main file")
        }
        if let previous, previous.main.isParsed(from: mainFile) {
            (main, scopes) = (previous.main, previous.scopes)
        } else {
            let loaded = try GatewayConfiguration.load(
                Array(mainFile.source.utf8), file: mainFile.displayName, as: mainFile.isNew ? .change : .stored)
            main = File(mainFile.source, loaded, nil)
            parsedFiles = [PartName.main]
        }
        guard files.count > 1 else { return }
        let hasSameScopes = scopes != nil
        let scopes = scopes ?? PartScopes(main.loaded.value, source: Array(main.source.utf8), previous?.scopes)
        self.scopes = scopes
        for file in files.sorted(by: { $0.name < $1.name }) where file.name != PartName.main {
            let old = previous?.parts[file.name]
            let scope = (hasSameScopes ? old?.scope : nil) ?? scopes.scope(of: file.name)
            parts[file.name] = old?.scope == scope ? old : nil
            if parts[file.name]?.isParsed(from: file) != true { parse(file, in: scope) }
        }
    }

    private mutating func parse(_ file: ConfigurationFile, in scope: PartScope) {
        do throws(ConfigurationProblems) {
            let text = ConfigurationSourceText(
                file: file.displayName, bytes: Array(file.source.utf8), inherited: scope.shared.inheritedText)
            let loaded = try Schema<GatewayConfiguration>.part.load(
                text, as: file.isNew ? .change : .stored, part: PartReadingState(scope: scope))
            parts[file.name] = File(file.source, loaded, scope)
            parsedFiles.append(file.name)
        } catch { failures[file.name] = error }
    }

    package subscript(name: String) -> File? { name == PartName.main ? main : parts[name] }

    /// The routes, upstreams and rate limits of all files, with the settings of the main file.
    package var merged: GatewayConfiguration {
        var merged = main.loaded.value
        if parts.isEmpty { return merged }
        for name in parts.keys.sorted() {
            guard let part = parts[name]?.loaded.value else { continue }
            merged.routesByFile += part.routesByFile.dropFirst()
            merged.upstreams += upstreams(of: name)
            merged.rateLimits += part.rateLimits.dropFirst(main.loaded.value.rateLimits.count)
        }
        return merged
    }

    /// Returns the upstreams that a file defines itself.
    package func upstreams(of name: String) -> [Upstream] {
        self[name]?.loaded.value.upstreams.filter { PartName.owner(of: $0.name) == name } ?? []
    }

    /// The limits that the files exceed together, each formatted as `problem; hint`.
    package var exceededLimits: [String] {
        if parts.isEmpty { return [] }
        let upstreams = ([PartName.main] + parts.keys).flatMap(upstreams(of:))
        // Beyond the limit, the hosts of one part would cost those of other files their certificates.
        let usesACME = main.loaded.value.listeners.contains { $0.tls?.acme != nil }
        let totals: [(what: String, count: Int, limit: Int)] = [
            ("routes", sum(\.routes.count), GatewayConfiguration.Limit.routesOfAllFiles),
            ("upstreams", upstreams.count, GatewayConfiguration.Limit.upstreams),
            ("DNS names", upstreams.reduce(0) { $0 + $1.names.count }, GatewayLimits.dnsNames),
            ("Kubernetes Services", upstreams.flatMap(\.kubernetes).count, GatewayLimits.kubernetesServices),
            ("backends", upstreams.reduce(0) { $0 + $1.backends.count }, GatewayLimits.backends),
            ("hosts with ACME certificates", usesACME ? merged.wantedNames().count : 0, GatewayLimits.managedNames),
        ]
        return totals.filter { $0.count > $0.limit }.map {
            "all files together have \($0.count) \($0.what); use at most \($0.limit)"
        }
    }

    /// Returns warnings about routes that lose their requests to this file, or that this file loses to another.
    package func overlapWarnings(of name: String) -> [String] {
        let others = parts.keys.sorted().flatMap {
            [reservedHostWarning(of: name, by: $0), reservedHostWarning(of: $0, by: name)]
        }
        let displaced: [DisplacedRoute] = displacedRoutes.filter { name == $0.part || name == $0.owner }
        return duplicateRouteWarnings(of: name) + others.compactMap(\.self)
            + displaced.prefix(SchemaReadingContext.maximumProblems).map { "\($0); \(DisplacedRoute.hint)" }
    }

    package var displacedRoutes: [DisplacedRoute] {
        let names: [String] = parts.keys.sorted()
        let owners: [String] = ([PartName.main] + names).filter { self[$0]?.everyHostAreas.isEmpty == false }
        return owners.flatMap { owner in names.flatMap { name in routes(of: name, displacedBy: owner) } }
    }

    private func routes(of name: String, displacedBy owner: String) -> [DisplacedRoute] {
        guard name != owner, let reserved = self[owner]?.everyHostAreas, let part = parts[name] else { return [] }
        let routes: [Route] = part.loaded.value.routes
        return part.partPaths.compactMap { own, path, index in
            guard reserved.contains(where: { area, isExact in isExact ? area == own : area.contains(own) }),
                owner == PartName.main || !routes[index].everyHost
            else { return nil }
            return DisplacedRoute(part: name, label: routes[index].label, path: path, owner: owner)
        }
    }

    /// A route for a host of the main file is an error. For a host of a part without a grant it is only a warning,
    /// because each part must stay valid whatever the others contain.
    private func reservedHostWarning(of name: String, by owner: String) -> String? {
        guard let part = parts[name], let grant = part.scope?.grant, let other = parts[owner], other.scope?.grant == nil
        else { return nil }
        let reserved = Set(other.loaded.value.routes.flatMap(\.hosts))
        for route in part.loaded.value.routes {
            for host in route.hosts {
                let granted = grant.hosts.filter { $0.covers(host) }
                guard reserved.contains(where: { $0.covers(host) && !granted.contains(where: $0.covers) }) else {
                    continue
                }
                return "route \(route.label) gets no requests for \(host), which belongs to part \(owner); remove the "
                    + "route, or have the host added to parts[].hosts in the main file"
            }
        }
        return nil
    }

    /// Returns a warning for each other file that has a route for exactly the same requests as one in this file.
    private func duplicateRouteWarnings(of name: String) -> [String] {
        guard let file = self[name] else { return [] }
        return ([PartName.main] + parts.keys).filter { $0 != name }.compactMap { otherName -> String? in
            guard let other = self[otherName], !file.matches.isDisjoint(with: other.matches),
                let route = file.loaded.value.routes.first(where: { !other.matches.isDisjoint(with: $0.matchHashes) })
            else { return nil }
            let owner = otherName == PartName.main ? "the main file" : "part \(otherName)"
            let winner = PartName.areInOrder(name, otherName) ? "this route" : "the other route"
            return "route \(route.label) has the same host, path and conditions as one in \(owner), and only "
                + "\(winner) gets those requests; remove one of them"
        }.sorted()
    }

    private func sum(_ count: (GatewayConfiguration) -> Int) -> Int {
        parts.values.reduce(count(main.loaded.value)) { $0 + count($1.loaded.value) }
    }
}

/// Derives the scope of each part from one version of the main file.
private struct PartScopes: Sendable {
    private let shared: SharedPartSettings
    private let grants: [String: PartGrant]
    /// The granted areas, and the hosts that the main file names, which no wildcard in a grant includes.
    private let areas: [(owner: String, area: RouteArea)]

    init(_ main: GatewayConfiguration, source: [UInt8], _ previous: PartScopes?) {
        let shared = SharedPartSettings(main, source: source)
        self.shared = previous.flatMap { $0.shared.isEquivalent(to: shared) ? $0.shared : nil } ?? shared
        grants = Dictionary(main.partGrants.map { ($0.name, $0) }) { first, _ in first }
        let hosts = Set(main.routes.flatMap(\.hosts)).sorted { $0.description < $1.description }
        areas =
            main.partGrants.flatMap { grant in grant.areas.map { (grant.name, $0) } }
            + hosts.map { (PartName.main, RouteArea($0, "/")) }
    }

    func scope(of name: String) -> PartScope {
        let own = grants[name]?.areas ?? []
        let reserved = areas.filter { other in other.owner != name && own.contains { other.area.isNested(in: $0) } }
        return PartScope(name: name, shared: shared, grant: grants[name], reserved: reserved.map(\.area))
    }
}

extension Route {
    /// The paths that the route keeps from other parts, whatever else a request says.
    fileprivate var everyHostAreas: [(area: RouteArea, isExact: Bool)] {
        guard everyHost, match == .all, listeners.isEmpty else { return [] }
        let isExact = pathType == .exact
        return paths.filter { path in
            Route.reservesRequests(priority: priority, coversAllPaths: path == "/" && !isExact)
        }
        .map { path in (RouteArea(.any, path), isExact) }
    }

    fileprivate var matchHashes: [Int] {
        hosts.flatMap { host in
            paths.map { path in
                var hasher = Hasher()
                hasher.combine(host)
                hasher.combine(path)
                hasher.combine(pathType)
                hasher.combine(match)
                hasher.combine(listeners)
                return hasher.finalize()
            }
        }
    }
}
