import HTTP
import Model

/// Finds the parts that may have a route for a request, so that the number of other parts does not slow it down.
struct PartIndex {
    /// A host and a path prefix below which a part has routes.
    struct Prefix: Hashable {
        var host: HostPattern
        var segments: [[UInt8]]
    }

    private let trie: RouteTrie
    /// The file indices of the parts at each node of the trie.
    private let parts: UnsafeBufferPointer<UnsafeBufferPointer<Int32>>
    private let grants: GrantIndex?

    /// - Parameter files: The main file, followed by the parts.
    init(_ files: [RouteFileMatchers], grants: [PartGrant], in arena: MemoryArena) {
        self.grants = GrantIndex(grants, files, in: arena)
        var builder = RouteTrie.Builder()
        var parts: [[Int32]] = []
        for (part, file) in files.enumerated().dropFirst() {
            for prefix in file.prefixes {
                for (scope, host) in prefix.host.scopes(ofEvery: false) {
                    let node = builder.add(scope, host: host, segments: prefix.segments, priority: 0)
                    parts += repeatElement([], count: builder.count - parts.count)
                    parts[node].append(Int32(part))
                }
            }
        }
        trie = RouteTrie(builder, in: arena)
        self.parts = arena.copy(parts.map { arena.copy($0) })
    }

    /// Calls `body` with the file index of each part that may match and whose grant allows that, possibly more than once.
    ///
    /// - Parameter requestedPath: The path of which `path` is a backend's interpretation, or else `path` itself. A part
    ///   that gets the request keeps its access rules for every interpretation.
    func forEachPart(
        host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer, requestedPath: UnsafeRawBufferPointer,
        _ body: (Int) -> Void
    ) {
        guard let grants else { return forEachCandidate(host: host, path: path, body) }
        let requested = grants.grantees(host: host, path: requestedPath)
        let interpreted = path.equalsExactly(requestedPath) ? requested : grants.grantees(host: host, path: path)
        forEachCandidate(host: host, path: path) {
            if grants.permits($0, requested) || grants.permits($0, interpreted) { body($0) }
        }
    }

    private func forEachCandidate(host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer, _ body: (Int) -> Void) {
        func descend(from root: UnsafePointer<RouteTrie.Node>?) {
            var (next, position) = (root, 0)
            while let node = next {
                for part in parts[Int(node.pointee.id)] { body(Int(part)) }
                next = position < path.count ? trie.literalChild(of: node, path.segment(after: &position)) : nil
            }
        }
        trie.forEachRoot(of: host) { root in
            descend(from: root)
            return true
        }
        descend(from: trie.root(.any, host: .empty))
    }

    /// Returns a few prefixes that cover all of a part's routes. The index is rebuilt whenever any part changes, so
    /// its size must not grow with the number of routes.
    static func prefixes(of routes: [Route]) -> Set<Prefix> {
        var prefixes: Set<Prefix> = []
        for route in routes {
            for path in route.paths {
                // A prefix ends before anything that a `BackendPathInterpretation` could change.
                let segments = PathPattern(path).prefixSegments.prefix(maxDepth).map(\.label).prefix { label in
                    label?.contains { $0 == .percent || $0 == .semicolon } == false
                }.compactMap(\.self)
                for host in route.hosts { prefixes.insert(Prefix(host: host, segments: segments)) }
            }
        }
        for depth in (0..<maxDepth).reversed() where prefixes.count > (depth == 0 ? maxCount : preferredCount) {
            prefixes = Set(prefixes.map { Prefix(host: $0.host, segments: Array($0.segments.prefix(depth))) })
        }
        return prefixes.count > maxCount ? [Prefix(host: .any, segments: [])] : prefixes
    }

    private static let maxDepth = 4
    private static let preferredCount = 4
    private static let maxCount = 64
}
