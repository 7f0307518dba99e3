import Model
import Raft
import State

/// Records which nodes can reach at least one backend of each upstream, according to their health reports. Backends
/// that are not enabled are ignored, as are upstreams that no node reaches or checks.
package struct UpstreamReachability: Sendable {
    private struct Nodes: Equatable, Sendable {
        /// The nodes that have reported on at least one backend of the upstream.
        var reporting: Set<NodeID> = []
        var reaching: Set<NodeID> = []
        var hasLocalBackend: Bool = false
    }

    private var upstreams: [String: Nodes] = [:]

    /// - Parameter selected: The backend in use in each `failover` upstream. Reaching its standbys serves no client.
    /// - Parameter ignored: The upstreams that concern only the addresses that need them.
    package init(
        _ records: [BackendKey: ReplicatedBackendState], selected: [String: BackendAddress] = [:],
        ignoring ignored: Set<String> = [], locality: BackendLocality = .separateMachines
    ) {
        for (backend, record) in records where record.mode == .enabled && !record.reports.isEmpty {
            if ignored.contains(backend.upstream) { continue }
            guard selected[backend.upstream] ?? backend.address == backend.address else { continue }
            let isBusy: Bool = record.isBusy
            let reaching = record.reports.lazy.filter {
                $0.verdict.status == .up || isBusy && $0.verdict.cause == .silent
            }
            .map(\.node)
            upstreams[backend.upstream, default: Nodes()].reporting.formUnion(record.reports.lazy.map(\.node))
            upstreams[backend.upstream, default: Nodes()].reaching.formUnion(reaching)
            if locality.isLocal(backend.address) { upstreams[backend.upstream]?.hasLocalBackend = true }
        }
        upstreams = upstreams.filter { !$0.value.reaching.isEmpty }
    }

    /// The nodes that reach no backend, for each upstream whose backends are the same servers for all nodes.
    var nodesWithoutSharedUpstream: [String: Set<NodeID>] {
        upstreams.compactMapValues { $0.hasLocalBackend ? nil : $0.reporting.subtracting($0.reaching) }
    }

    mutating func countAsReaching(_ upstream: String, _ nodes: [NodeID]) {
        upstreams[upstream]?.reaching.formUnion(nodes)
    }

    /// Returns the upstreams that other nodes can reach but in which `node` has found no reachable backend.
    package func unreachableUpstreams(from node: NodeID) -> [String] {
        upstreams.filter { $0.value.reporting.contains(node) && !$0.value.reaching.contains(node) }.keys.sorted()
    }

    /// Returns true if `node` has not yet checked an upstream that other nodes reach, as happens right after it starts.
    package func hasPendingChecks(on node: NodeID) -> Bool { upstreams.contains { !$0.value.reporting.contains(node) } }

    /// Returns whether `node` fails some routes, and has files or an upstream for no other.
    package func failsAllRoutes(on node: NodeID, lacksFiles: Bool, of configuration: GatewayConfiguration) -> Bool {
        let routed = configuration.routedUpstreams
        if !lacksFiles, !configuration.fileRoots.isEmpty { return false }
        if configuration.upstreams.contains(where: { $0.health == nil && routed.contains($0.name) }) { return false }
        let reachable = routed.compactMap { upstreams[$0] }
        return (lacksFiles || !reachable.isEmpty) && !reachable.contains { $0.reaching.contains(node) }
    }
}

extension GatewayConfiguration {
    /// The needs of addresses that say nothing about a node's fitness: those to which the gateway sends no clients, and
    /// those that only a primary is meant to meet.
    package var upstreamsOutsideFitness: Set<String> {
        if addressRules.isEmpty { return [] }
        return neededUpstreams.subtracting(routedUpstreams).union(
            addressRules.values.filter(\.isExclusive).flatMap(\.needs))
    }
}
