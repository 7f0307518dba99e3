import HTTP
import Model

/// Finds the parts whose grants include a request. Checking a part's text is not enough, because a route for a wildcard
/// or a prefix also matches the hosts and paths within it that belong to other files.
struct GrantIndex {
    /// The areas that decide which parts may get a request.
    struct Grantees {
        fileprivate var byHost = Area.reserved
        fileprivate var withoutHost = Area.reserved
    }

    fileprivate enum Area: Equatable {
        case granted(file: Int)
        /// A host that a file without a grant names, or the grant of a part that has no routes.
        case reserved
    }

    private let trie: RouteTrie
    /// The area that starts at each node of the trie.
    private let areas: UnsafeBufferPointer<Area?>
    private let hasGrant: UnsafeBufferPointer<Bool>

    /// Returns nil if none of the files has a grant.
    init?(_ grants: [PartGrant], _ files: [RouteFileMatchers], in arena: MemoryArena) {
        let names = files.map { $0.routes.first?.part ?? PartName.main }
        let granted = Set(grants.map(\.name))
        if granted.isDisjoint(with: names) { return nil }
        var builder = RouteTrie.Builder()
        var areas: [Area?] = []
        func add(_ area: Area, _ pattern: HostPattern, _ segments: [[UInt8]?]) {
            for (scope, host) in pattern.scopes(ofEvery: false) {
                let node = builder.add(scope, host: host, segments: segments, priority: 0)
                areas += repeatElement(nil, count: builder.count - areas.count)
                areas[node] = area
            }
        }
        for (name, file) in zip(names, files) where !granted.contains(name) {
            for host in file.hosts { add(.reserved, host, []) }
        }
        // Grants come last, because a host that is granted by name is the part's even if other files name it too.
        let indices = Dictionary(zip(names, 0...)) { first, _ in first }
        for grant in grants {
            let area = indices[grant.name].map { Area.granted(file: $0) } ?? .reserved
            for path in grant.paths {
                let segments = PathPattern(path).prefixSegments.map(\.label)
                for host in grant.hosts { add(area, host, segments) }
            }
        }
        trie = RouteTrie(builder, in: arena)
        self.areas = arena.copy(areas)
        hasGrant = arena.copy(names.map(granted.contains))
    }

    /// The innermost area on the most specific host wins. A grant without a host applies on every host, except in the
    /// areas that lie within its path.
    func grantees(host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer) -> Grantees {
        var (byHost, maxDepth): (Area?, Int) = (nil, -1)
        trie.forEachRoot(of: host) { root in
            if let (area, depth) = innermostArea(below: root, path) {
                (byHost, maxDepth) = (byHost ?? area, max(maxDepth, depth))
            }
            return true
        }
        var grantees = Grantees(byHost: byHost ?? .reserved)
        if let (area, depth) = innermostArea(below: trie.root(.any, host: .empty), path), depth > maxDepth {
            grantees.withoutHost = area
        }
        return grantees
    }

    func permits(_ file: Int, _ grantees: Grantees) -> Bool {
        !hasGrant[file] || grantees.byHost == .granted(file: file) || grantees.withoutHost == .granted(file: file)
    }

    /// Returns the last area on the way to `path`, and the length of its prefix.
    private func innermostArea(below root: UnsafePointer<RouteTrie.Node>?, _ path: UnsafeRawBufferPointer) -> (
        Area, Int
    )? {
        var (next, position) = (root, 0)
        var innermost: (Area, Int)?
        while let node = next {
            if let area = areas[Int(node.pointee.id)] { innermost = (area, position) }
            next = position < path.count ? trie.literalChild(of: node, path.segment(after: &position)) : nil
        }
        return innermost
    }
}
