import HTTP

/// A trie of hosts and path segments. Its nodes lie in one open-addressing hash table, keyed by parent and label, so
/// that a step costs one probe however many routes there are. Labels ignore the case of ASCII letters.
struct RouteTrie {
    /// The kind of host pattern under which paths are registered. Each is the virtual parent of its hosts.
    enum HostScope: Int32 {
        case exact = -1
        case wildcard = -2
        case any = -3
        /// The paths apply to every host, even to hosts that have routes of their own (`everyHost`).
        case every = -4
    }

    struct Node {
        fileprivate var hash: UInt32 = 0
        fileprivate var parent: Int32 = 0
        fileprivate var labelOffset: Int32 = 0
        fileprivate var labelCount: Int32 = -1
        fileprivate var parameterChild: Int32 = -1
        /// The number by which `Builder` knows the node.
        fileprivate(set) var id: Int32 = 0
        /// The highest priority among the routes at this node and below it.
        fileprivate(set) var maxPriority: Int16 = .min
        fileprivate var hasLiteralChildren = false

        var hasChildren: Bool { hasLiteralChildren || parameterChild >= 0 }
    }

    struct Builder {
        fileprivate struct Edge: Hashable {
            var parent: Int32
            /// The lowercase segment or host, or nil for a parameter.
            var label: [UInt8]?
        }

        fileprivate var nodes: [(edge: Edge, maxPriority: Int16)] = []
        private var ids: [Edge: Int32] = [:]

        var count: Int { nodes.count }

        /// Adds a path and returns the ID of its last node. IDs count from zero.
        ///
        /// - Parameter segments: The normalized segments, with nil for a parameter.
        mutating func add(_ scope: HostScope, host: String, segments: [[UInt8]?], priority: Int16) -> Int {
            var id = scope.rawValue
            for label in [Array(host.utf8)] + segments {
                let edge = Edge(parent: id, label: label?.map(\.lowercased))
                if let known = ids[edge] {
                    id = known
                } else {
                    id = Int32(nodes.count)
                    ids[edge] = id
                    nodes.append((edge, priority))
                }
                nodes[Int(id)].maxPriority = max(nodes[Int(id)].maxPriority, priority)
            }
            return Int(id)
        }
    }

    private let nodes: UnsafeBufferPointer<Node>
    private let labels: UnsafeBufferPointer<UInt8>
    private let hasHosts: Bool
    /// The length of the longest domain after `*.` among the wildcard hosts, which bounds the suffixes of a request's
    /// host that need a lookup.
    private let maxWildcardLength: Int

    init(_ builder: Builder, in arena: MemoryArena) {
        var capacity = 8
        while capacity < builder.count * 2 { capacity *= 2 }
        var nodes = [Node](repeating: Node(), count: capacity)
        var labels: [UInt8] = []
        var slots: [Int] = []
        for (id, (edge, maxPriority)) in builder.nodes.enumerated() {
            // No normalized path contains a brace, so a lookup never finds a parameter by this label.
            let label = edge.label ?? [UInt8(ascii: "{")]
            let hash = label.withUnsafeBytes { Self.hash(edge.parent, $0) }
            var slot = Int(hash) & (capacity - 1)
            while nodes[slot].labelCount >= 0 { slot = (slot + 1) & (capacity - 1) }
            nodes[slot] = Node(
                hash: hash, parent: edge.parent, labelOffset: Int32(labels.count), labelCount: Int32(label.count),
                id: Int32(id), maxPriority: maxPriority)
            labels += label
            slots.append(slot)
            guard edge.parent >= 0 else { continue }
            let parent = slots[Int(edge.parent)]
            if edge.label == nil {
                nodes[parent].parameterChild = Int32(slot)
            } else {
                nodes[parent].hasLiteralChildren = true
            }
        }
        self.nodes = arena.copy(nodes)
        self.labels = arena.copy(labels)
        let wildcards = builder.nodes.filter { $0.edge.parent == HostScope.wildcard.rawValue }
        hasHosts = !wildcards.isEmpty || builder.nodes.contains { $0.edge.parent == HostScope.exact.rawValue }
        maxWildcardLength = wildcards.compactMap(\.edge.label?.count).max() ?? 0
    }

    /// Visits the root of each host pattern that matches `host`, the most specific first, while `body` returns true.
    @inline(__always)
    func forEachRoot(of host: UnsafeRawBufferPointer, _ body: (UnsafePointer<Node>) -> Bool) {
        guard hasHosts else { return }
        if let root = root(.exact, host: host), !body(root) { return }
        var position = max(1, host.count - maxWildcardLength - 1)
        while position < host.count {
            position += 1
            guard host[position - 1] == .period else { continue }
            let suffix = UnsafeRawBufferPointer(rebasing: host[position...])
            if let root = root(.wildcard, host: suffix), !body(root) { return }
        }
    }

    @inline(__always)
    func root(_ scope: HostScope, host: UnsafeRawBufferPointer) -> UnsafePointer<Node>? { find(scope.rawValue, host) }

    @inline(__always)
    func literalChild(of node: UnsafePointer<Node>, _ segment: UnsafeRawBufferPointer) -> UnsafePointer<Node>? {
        node.pointee.hasLiteralChildren ? find(node.pointee.id, segment) : nil
    }

    @inline(__always)
    func parameterChild(of node: UnsafePointer<Node>) -> UnsafePointer<Node>? {
        node.pointee.parameterChild < 0 ? nil : nodes.baseAddress! + Int(node.pointee.parameterChild)
    }

    @inline(__always)
    private func find(_ parent: Int32, _ label: UnsafeRawBufferPointer) -> UnsafePointer<Node>? {
        let (hash, mask) = (Self.hash(parent, label), nodes.count &- 1)
        var slot = Int(hash) & mask
        while true {
            let node = nodes.baseAddress! + slot
            if node.pointee.labelCount < 0 { return nil }
            let start = Int(node.pointee.labelOffset)
            if node.pointee.hash == hash, node.pointee.parent == parent,
                UnsafeRawBufferPointer(labels).equalsIgnoringCase(start..<start &+ Int(node.pointee.labelCount), label)
            {
                return node
            }
            slot = (slot &+ 1) & mask
        }
    }

    /// Computes FNV-1a with the case bit of each byte set.
    @inline(__always)
    private static func hash(_ parent: Int32, _ label: UnsafeRawBufferPointer) -> UInt32 {
        var hash = UInt64(truncatingIfNeeded: parent) &* 0x9e37_79b9_7f4a_7c15
        for byte in label { hash = (hash ^ UInt64(byte | 0x20)) &* 0x100_0000_01b3 }
        return UInt32(truncatingIfNeeded: hash ^ hash >> 32)
    }
}
