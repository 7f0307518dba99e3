import Raft

/// Which nodes reach a backend of which upstream, by what they reported. Backends that are switched off do not count, nor do
/// those that nobody reaches or checks.
package struct UpstreamReach: Sendable {
    private struct Nodes: Equatable, Sendable {
        /// They have checked a backend.
        var judging: Set<NodeID> = []
        var reaching: Set<NodeID> = []
    }

    private var upstreams: [String: Nodes] = [:]

    package init(_ records: [BackendKey: BackendRecord]) {
        for (backend, record) in records where record.mode == .enabled && !record.reports.isEmpty {
            let reaching = record.reports.lazy.filter { $0.verdict.status == .up }.map(\.node)
            upstreams[backend.upstream, default: Nodes()].judging.formUnion(record.reports.lazy.map(\.node))
            upstreams[backend.upstream, default: Nodes()].reaching.formUnion(reaching)
        }
        upstreams = upstreams.filter { !$0.value.reaching.isEmpty }
    }

    /// The upstreams of which other nodes reach a backend, and `node` has found none that it does.
    package func lost(by node: NodeID) -> [String] {
        upstreams.filter { $0.value.judging.contains(node) && !$0.value.reaching.contains(node) }.keys.sorted()
    }

    /// Whether `node` has yet to check backends that others reach, as one that has just begun.
    package func isUnknown(to node: NodeID) -> Bool { upstreams.contains { !$0.value.judging.contains(node) } }
}
