import Posix

/// The file `peers` in the data directory. It records the cluster's incarnation and the random ID (incarnation) that
/// each peer's data directory had at first contact, so that a peer that has lost its disk is refused.
package struct PeerIncarnationFile: Equatable, Sendable {
    /// The cluster's incarnation, which changes when it is restored from a backup or forced to start anew. Nil for the
    /// original cluster.
    package var cluster: ClusterIncarnation?
    package private(set) var incarnations: [NodeID: UInt64]

    static let fileName = "peers"
    private static let title = "gwnode peers 1"
    private static let clusterKey = "cluster"

    package init(_ incarnations: [NodeID: UInt64] = [:], cluster: ClusterIncarnation? = nil) {
        self.incarnations = incarnations
        self.cluster = cluster
    }

    package enum CheckResult: Sendable {
        case known
        /// This was the first contact with the peer. The ID of its data directory has been recorded, so the registry
        /// must be saved.
        case new
        /// The peer's data directory has a different ID than at first contact, so the peer may have lost its votes and
        /// log.
        case mismatch(expected: UInt64)
    }

    package mutating func register(_ node: NodeID, incarnation: UInt64) -> CheckResult {
        guard let expected = incarnations[node] else {
            incarnations[node] = incarnation
            return .new
        }
        return expected == incarnation ? .known : .mismatch(expected: expected)
    }

    func encoded() -> [UInt8] {
        let nodes = incarnations.keys.sorted()
        let first = cluster.map { ChecksummedTextFile.Line(key: Self.clusterKey, value: $0.description) }
        return ChecksummedTextFile(
            title: Self.title,
            lines: [first].compactMap(\.self)
                + nodes.map { .init(key: String($0.number), value: String(incarnations[$0]!, radix: 16)) }
        ).encoded()
    }

    static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> PeerIncarnationFile {
        var registry = PeerIncarnationFile()
        for line in try ChecksummedTextFile.decode(bytes, title: title).lines {
            if line.key == clusterKey {
                guard let cluster = ClusterIncarnation(line.value) else {
                    throw .unexpected(at: 0, expected: "an incarnation of the cluster in hexadecimal digits")
                }
                registry.cluster = cluster
                continue
            }
            guard let node = UInt64(line.key), node > 0, let incarnation = UInt64(line.value, radix: 16) else {
                throw .unexpected(at: 0, expected: "a node number and an incarnation in hexadecimal digits")
            }
            registry.incarnations[NodeID(node)] = incarnation
        }
        return registry
    }
}
