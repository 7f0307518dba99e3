/// Finds the secured operations that share requests with a route, without comparing it with all of them.
struct OpenAPIPathIndex {
    private final class Node {
        var literals: [OpenAPIPath.Segment: Node] = [:]
        var templates: [OpenAPIPath.Segment: Node] = [:]
        /// Each operation with its position in the document, which makes the order of results independent of hashes.
        var operations: [(position: Int, operation: OpenAPIOperation)] = []

        func child(for segment: OpenAPIPath.Segment) -> Node {
            if let known = literals[segment] ?? templates[segment] { return known }
            let child: Node = Node()
            if segment.isLiteral { literals[segment] = child } else { templates[segment] = child }
            return child
        }
    }

    private static let maxComparisons: Int = 2_000_000

    private var roots: [String?: Node] = [:]
    private var count: Int = 0
    private var comparisons: Int = 0

    mutating func add(_ operation: OpenAPIOperation) {
        if operation.access.isOpen { return }
        var node: Node = roots[operation.location.host] ?? Node()
        roots[operation.location.host] = node
        for segment in operation.location.path.segments { node = node.child(for: segment) }
        node.operations.append((count, operation))
        count += 1
    }

    mutating func securedOperations(overlapping route: OpenAPIRoute) throws(SourceError) -> [OpenAPIOperation] {
        var nodes: [Node] = roots[route.location.host].map { root in [root] } ?? []
        for segment in route.location.path.segments {
            var children: [Node] = []
            for node in nodes {
                if let child = node.literals[segment] { children.append(child) }
                for others in segment.isLiteral ? [node.templates] : [node.templates, node.literals] {
                    try spend(1 + others.count, on: route)
                    for (other, child) in others where segment.overlaps(other) { children.append(child) }
                }
            }
            nodes = children
        }
        let found: [(position: Int, operation: OpenAPIOperation)] = nodes.flatMap(\.operations)
        try spend(found.count, on: route)
        return found.sorted { one, other in one.position < other.position }.map(\.operation)
    }

    private mutating func spend(_ count: Int, on route: OpenAPIRoute) throws(SourceError) {
        comparisons += count
        guard comparisons <= Self.maxComparisons else {
            throw SourceError(
                route.operation.source.line, "too many paths overlap to compare their security; split the document")
        }
    }
}
