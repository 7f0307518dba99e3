import Model
import Posix

/// One host and path of a route, with its conditions.
struct RouteKey: Hashable, Sendable, CustomStringConvertible {
    var host: HostPattern
    var path: String
    var isExact: Bool
    var match: RouteMatchConditions

    var description: String { (host == .any ? path : "\(host)\(path)") + (match == .all ? "" : " (\(match))") }

    /// The patterns that match the host, from the most specific to the least.
    var enclosingHosts: [HostPattern] {
        let labels = host.description.split(separator: ".")
        return [host] + labels.indices.dropFirst().map { HostPattern.wildcard(labels[$0...].joined(separator: ".")) }
            + [.any]
    }

    var pattern: PathPattern { PathPattern(path) }

    var enclosingPaths: [String] {
        let segments = path.split(separator: "/")
        return [path] + (0...segments.count).reversed().map { "/" + segments[..<$0].joined(separator: "/") }
    }

    /// Returns whether this key, whose host and path enclose those of `other`, matches all of its requests.
    fileprivate func covers(_ other: RouteKey) -> Bool {
        guard !isExact || other.isExact && path == other.path else { return false }
        if match == other.match { return true }
        func admits<Value: Equatable>(_ listed: [Value], _ wanted: [Value]) -> Bool {
            listed.isEmpty || !wanted.isEmpty && wanted.allSatisfy { listed.contains($0) }
        }
        guard admits(match.methods, other.match.methods), admits(Array(match.clients), Array(other.match.clients)),
            match.path == nil || match.path == other.match.path
        else { return false }
        return [\RouteMatchConditions.headers, \.query, \.cookies].allSatisfy { conditions in
            Set(match[keyPath: conditions]).isSubset(of: other.match[keyPath: conditions])
        }
    }
}

/// Finds the route for all requests of a key, by the precedence that `Route` describes. The proxy's router needs one
/// concrete request, and compiling it would cost as much as the change itself.
struct RouteLookup {
    typealias Entry = (key: RouteKey, route: Route)

    private var entries: [String: [HostPattern: [Entry]]] = [:]
    private(set) var dependsOnListener = false

    init(_ configuration: GatewayConfiguration, paths: Set<String>) {
        for file in configuration.routesByFile {
            for index in file.routes.indices {
                guard file.routes[index].paths.contains(where: { paths.contains(withoutParameterNames($0)) }) else {
                    continue
                }
                let route = file.routes[index]
                for key in route.keys { entries[key.path, default: [:]][key.host, default: []].append((key, route)) }
                dependsOnListener = dependsOnListener || !route.listeners.isEmpty
            }
        }
    }

    func entry(for key: RouteKey, on listener: String?) -> Entry? {
        let byPath = key.enclosingPaths.compactMap { entries[$0] }
        var best: Entry?
        for host in key.enclosingHosts {
            for entry in byPath.flatMap({ $0[host] ?? [] }) where entry.key.covers(key) {
                if let listener, !entry.route.listeners.isEmpty, !entry.route.listeners.contains(listener) { continue }
                if best.map({ Self.precedes(entry, $0) }) ?? true { best = entry }
            }
        }
        return best
    }

    /// - Parameter earlier: An entry whose host and path are at least as specific.
    static func precedes(_ entry: Entry, _ earlier: Entry) -> Bool {
        guard entry.route.priority == earlier.route.priority else {
            return entry.route.priority > earlier.route.priority
        }
        if entry.route.everyHost, entry.key.path.count > earlier.key.path.count { return true }
        guard entry.key.host == earlier.key.host, entry.key.path == earlier.key.path else { return false }
        return entry.key.isExact == earlier.key.isExact ? entry.route.rank > earlier.route.rank : entry.key.isExact
    }
}

private func withoutParameterNames(_ path: String) -> String {
    guard path.utf8.contains(UInt8(ascii: "{")) else { return path }
    var pattern = PathPattern(path)
    for (index, segment) in pattern.segments.enumerated() {
        if case .parameter(_, let regex) = segment { pattern.segments[index] = .parameter(name: "*", regex: regex) }
    }
    return pattern.description
}

extension Route {
    var keys: [RouteKey] {
        hosts.flatMap { host in
            paths.map {
                RouteKey(host: host, path: withoutParameterNames($0), isExact: pathType == .exact, match: match)
            }
        }
    }
}
