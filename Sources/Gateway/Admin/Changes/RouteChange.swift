import Model
import Posix

/// Some requests that are handled differently after a change.
struct RouteChange: Sendable {
    var requests: RouteKey
    var old: Route?
    var new: Route?
    /// Whether `old` names exactly these requests, instead of catching them with a wider host or path.
    var wasNamed = true
    var isNamed = true

    /// Compares the routes of the files that differ. The other files are read only if requests change their route.
    static func all(_ configurations: Versions<GatewayConfiguration>) -> [RouteChange] {
        let edited = editedRoutes(configurations)
        if edited.old.elementsEqual(edited.new, by: { $0.matchesSameRequests(as: $1) }) {
            return zip(edited.old, edited.new).filter { $0 != $1 }.flatMap { old, new in
                old.keys.map { RouteChange(requests: $0, old: old, new: new) }
            }
        }
        let mayShadow = edited.new.contains { $0.priority > 0 || $0.everyHost }
        var seen: Set<RouteKey> = []
        let routes = (mayShadow ? configurations.old.routes : edited.old) + edited.new
        let keys = (routes.flatMap(\.keys) + shadowedKeys(edited, among: configurations.old)).filter {
            seen.insert($0).inserted
        }
        let paths = Set(keys.flatMap(\.enclosingPaths))
        let lookups = configurations.map { RouteLookup($0, paths: paths) }
        let listeners =
            lookups.old.dependsOnListener || lookups.new.dependsOnListener ? keptListeners(configurations) : []
        return (listeners.isEmpty ? [Versions<String?>(nil, nil)] : listeners).flatMap { listener in
            keys.compactMap { key -> RouteChange? in
                let (old, new) = (
                    lookups.old.entry(for: key, on: listener.old), lookups.new.entry(for: key, on: listener.new)
                )
                guard old?.route != new?.route else { return nil }
                return RouteChange(
                    requests: key, old: old?.route, new: new?.route, wasNamed: old?.key == key, isNamed: new?.key == key
                )
            }
        }
    }

    /// Returns the requests that new routes take from more specific hosts, although no route names them.
    private static func shadowedKeys(_ edited: Versions<[Route]>, among old: GatewayConfiguration) -> [RouteKey] {
        let overriding: [Route] = edited.map { routes in routes.filter { $0.priority > 0 || $0.everyHost } }.added
        if overriding.isEmpty { return [] }
        let hosts: [HostPattern] = Set(old.routes.flatMap(\.hosts)).sorted { $0.description < $1.description }
        return overriding.flatMap(\.keys).flatMap { key -> [RouteKey] in
            hosts.filter { key.host == .any || key.host.covers($0) }.prefix(ChangeReview.maxLines).map { host in
                RouteKey(host: host, path: key.path, isExact: key.isExact, match: key.match)
            }
        }
    }

    /// Returns the routes between the first and the last difference of each file.
    static func editedRoutes(_ configurations: Versions<GatewayConfiguration>) -> Versions<[Route]> {
        let files = configurations.map { configuration in
            Dictionary(configuration.routesByFile.map { ($0.name, $0.routes) }) { first, _ in first }
        }
        let names = Set(files.old.keys).union(files.new.keys).filter { files.old[$0] != files.new[$0] }
        var edited = Versions<[Route]>([], [])
        for name in names.sorted() {
            var (old, new) = (files.old[name, default: []][...], files.new[name, default: []][...])
            while !old.isEmpty, old.first == new.first { (old, new) = (old.dropFirst(), new.dropFirst()) }
            while !old.isEmpty, old.last == new.last { (old, new) = (old.dropLast(), new.dropLast()) }
            edited.old += old
            edited.new += new
        }
        return edited
    }

    private static func keptListeners(_ configurations: Versions<GatewayConfiguration>) -> [Versions<String?>] {
        configurations.old.httpListeners.compactMap { listener in
            guard let next = configurations.new.successor(of: listener), listener.redirectTo == nil else { return nil }
            return Versions<String?>(listener.name, next.redirectTo ?? next.name)
        }
    }
}

extension Route {
    func matchesSameRequests(as other: Route) -> Bool {
        hosts == other.hosts && paths == other.paths && pathType == other.pathType && match == other.match
            && listeners == other.listeners && priority == other.priority && everyHost == other.everyHost
            && isCaseSensitive == other.isCaseSensitive && part == other.part
    }
}
