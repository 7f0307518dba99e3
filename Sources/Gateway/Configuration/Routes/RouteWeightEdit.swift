import HTTP
import Model

/// An edit to one upstream's weight in a route's traffic split, applied to the source text of a gateway file.
package struct RouteWeightEdit: Equatable, Sendable {
    /// Identifies the route by its name, its path, its host and path as in `example.org/api`, or its label in metrics.
    package var route: String
    package var upstream: String
    package var weight: Int

    package init(route: String, upstream: String, weight: Int) {
        self.route = route
        self.upstream = upstream
        self.weight = weight
    }

    package static let weightRange = 0...1000

    package enum EditError: Error, Equatable, Sendable {
        /// No route with a traffic split has this name.
        case unknownRoute(String, known: [String])
        case ambiguousRoute(String, known: [String])
        case unknownUpstream(String, route: String, known: [String])
        case unreadable
    }

    /// Returns the gateway file's text with the upstream's weight in the traffic split changed, or nil if it already
    /// has this weight. The caller must validate the result.
    package func applied(to source: String) throws(EditError) -> String? {
        let bytes = Array(source.utf8)
        guard let root = try? JSON5Parser.parse(bytes), let routes = root["routes"]?.listElements else {
            throw .unreadable
        }
        let splits = routes.compactMap { route in
            route["split"]?.elements.map { (names: Self.names(of: route), shares: $0) }
        }
        let matches = splits.filter { $0.names.contains(route) }
        guard let split = matches.first else {
            throw .unknownRoute(route, known: splits.compactMap(\.names.first))
        }
        guard matches.count == 1 else { throw .ambiguousRoute(route, known: matches.compactMap(\.names.first)) }
        guard
            let share = split.shares.first(where: { $0["upstream"]?.string.map(Self.name) == Self.name(of: upstream) })
        else {
            throw .unknownUpstream(upstream, route: route, known: split.shares.compactMap { $0["upstream"]?.string })
        }
        if share["weight"]?.integer ?? 1 == weight { return nil }
        return bytes.replacing([share.replacement(settingWeight: weight, after: "upstream")])
    }

    private static func name(of upstream: String) -> String {
        (try? HTTPURL(backend: upstream))?.upstreamName ?? upstream
    }

    /// Returns the names by which a route can be identified, the most specific first.
    private static func names(of route: JSON5Value) -> [String] {
        func strings(_ key: String) -> [String] {
            route[key]?.listElements.compactMap(\.string) ?? []
        }
        let (hosts, paths) = (strings("host"), strings("path").isEmpty ? ["/"] : strings("path"))
        // Also accept the `host path` labels under which metrics, logs and `gwnode top` show a route.
        let labels = (hosts.isEmpty ? ["*"] : hosts).flatMap { host in paths.map { "\(host) \($0)" } }
        return strings("name") + hosts.flatMap { host in paths.map { host + $0 } } + paths + labels
    }
}
