import HTTP
import Posix

/// Finds the routes whose hosts and paths may overlap with given ones, so that checks need not compare all pairs.
///
/// It is a trie that grows only where it is asked, because most changes concern few routes.
package final class RouteIndex {
    /// One host and path of a route. Places are ordered like the files and their routes.
    package struct Place: Hashable, Comparable, Sendable {
        package let file: Int
        package let route: Int
        package let host: Int
        package let path: Int

        package static func < (left: Place, right: Place) -> Bool {
            (left.file, left.route, left.host, left.path) < (right.file, right.route, right.host, right.path)
        }
    }

    /// A hash of a segment in lowercase, or nil if it may stand for other text. A collision only adds candidates.
    private typealias Label = UInt64?

    private final class Node {
        /// The places at and below this node, each with the rest of its path.
        var entries: [(place: Place, rest: Substring.UTF8View)] = []

        lazy var branches: (ending: [Place], children: [Label: Node]) = {
            var (ending, children): ([Place], [Label: Node]) = ([], [:])
            for var entry in entries {
                guard let label = RouteIndex.popLabel(of: &entry.rest) else {
                    ending.append(entry.place)
                    continue
                }
                let child: Node = children[label] ?? Node()
                if child.entries.isEmpty { children[label] = child }
                child.entries.append(entry)
            }
            return (ending, children)
        }()
    }

    private let files: [[Route]]
    private let budget: WorkBudget

    private lazy var roots: [HostPattern: Node] = {
        var roots: [HostPattern: Node] = [:]
        for (file, routes) in files.enumerated() {
            for route in routes.indices {
                for (host, pattern) in routes[route].hosts.enumerated() {
                    let root: Node = roots[pattern] ?? Node()
                    if root.entries.isEmpty { roots[pattern] = root }
                    for (path, text) in routes[route].paths.enumerated() {
                        root.entries.append((Place(file: file, route: route, host: host, path: path), text[...].utf8))
                    }
                }
            }
        }
        return roots
    }()

    package init(_ files: [[Route]], within budget: WorkBudget) {
        self.files = files
        self.budget = budget
    }

    package subscript(place: Place) -> Route { files[place.file][place.route] }

    package func host(at place: Place) -> HostPattern { files[place.file][place.route].hosts[place.host] }

    package func scope(at place: Place) -> RouteScope {
        let route: Route = self[place]
        return route.scope(host: route.hosts[place.host], path: route.paths[place.path])
    }

    package func places(where isIncluded: (Route) -> Bool) -> [Place] {
        var places: [Place] = []
        for (file, routes) in files.enumerated() {
            for route in routes.indices where isIncluded(routes[route]) {
                for host in routes[route].hosts.indices {
                    places += routes[route].paths.indices.map { Place(file: file, route: route, host: host, path: $0) }
                }
            }
        }
        return places
    }

    /// Returns all places that share a host and a path with `key`, and possibly others.
    package func places(overlapping key: RouteKey) -> [Place] {
        var hosts: [HostPattern] = Self.patterns(including: key.host)
        if key.host.exactName == nil, budget.spend(roots.count) {
            hosts += roots.keys.filter { host in host != key.host && key.host.includes(host) }
        }
        var places: [Place] = []
        for root in hosts.compactMap({ host in roots[host] }) {
            collect(below: root, key.path[...].utf8, isExact: key.isExact, into: &places)
        }
        return budget.spend(places.count) ? places.sorted() : []
    }

    /// Whether a route has the host, or a wildcard for it.
    package func names(_ host: String) -> Bool {
        Self.patterns(including: .exact(host)).contains { pattern in pattern != .any && roots[pattern] != nil }
    }

    /// Returns one place for each pattern that includes `host`, and that a file without a grant names.
    func places(reserving host: HostPattern) -> [Place] {
        Self.patterns(including: host).compactMap(place(reserving:))
    }

    /// The hosts that files without a grant name.
    var reservedHosts: [HostPattern] { roots.keys.filter { host in place(reserving: host) != nil } }

    private func place(reserving host: HostPattern) -> Place? {
        roots[host]?.entries.first { entry in !files[entry.place.file][entry.place.route].isConfined }?.place
    }

    private func collect(below node: Node, _ path: Substring.UTF8View, isExact: Bool, into places: inout [Place]) {
        guard budget.spend(1) else { return }
        var rest: Substring.UTF8View = path
        guard let label = Self.popLabel(of: &rest) else {
            return places += isExact ? node.branches.ending : node.entries.map(\.place)
        }
        let (ending, children): ([Place], [Label: Node]) = node.branches
        places += ending
        for child in label == nil ? Array(children.values) : [children[label], children[nil]].compactMap(\.self) {
            collect(below: child, rest, isExact: isExact, into: &places)
        }
    }

    /// Returns nil at the end of the path, to which a trailing slash belongs.
    private static func popLabel(of path: inout Substring.UTF8View) -> Label? {
        let segment: Substring.UTF8View = PathPattern.popSegment(of: &path)
        if segment.isEmpty { return nil }
        if segment.contains(where: { byte in byte == UInt8(ascii: "{") || byte == .percent }) { return .some(nil) }
        return segment.reduce(0) { (hash: UInt64, byte) in (hash ^ UInt64(byte.lowercased)) &* 0x100_0000_01b3 }
    }

    private static func patterns(including host: HostPattern) -> [HostPattern] {
        if host == .any { return [.any] }
        let labels: [Substring] = host.description.split(separator: ".")
        let wildcards: [HostPattern] = labels.indices.dropFirst().map { start in
            .wildcard(labels[start...].joined(separator: "."))
        }
        return [host] + wildcards.filter { wildcard in wildcard != host } + [.any]
    }
}
