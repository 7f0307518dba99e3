import Model
import Posix
import Raft
import VirtualIPModel

/// Says which nodes meet the `needs` of the virtual addresses, according to their own health reports.
package struct AddressNeeds: Sendable {
    private let rules: [IPAddress: AddressRule]
    private let listeners: [Listener]
    private let nodes: [NodeID]
    /// The status of each needed upstream, as each node sees it.
    private var statuses: [String: [NodeID: HealthStatus]] = [:]

    package init(
        _ configuration: GatewayConfiguration, _ state: ClusterState, nodes: [NodeID],
        lacksProgram: (NodeID, String) -> Bool = { _, _ in false }
    ) {
        rules = configuration.addressRules
        listeners = configuration.listeners
        self.nodes = nodes
        let needed = configuration.neededUpstreams
        for upstream in configuration.upstreams where needed.contains(upstream.name) {
            let records = upstream.servingBackends(in: state).map { state.backends[$0] ?? ReplicatedBackendState() }
            for node in nodes {
                // Such a node abstains, so no verdict will ever come.
                if let program = upstream.health?.probe.programName, lacksProgram(node, program) {
                    statuses[upstream.name, default: [:]][node] = .down
                    continue
                }
                let verdicts = records.map { $0.verdict(of: node)?.status ?? .unknown }
                statuses[upstream.name, default: [:]][node] =
                    verdicts.contains(.up) ? .up : verdicts.contains(.unknown) ? .unknown : .down
            }
        }
    }

    /// Returns the upstreams that `address` needs, and for which `node` has found no healthy backend.
    package func unmetNeeds(of address: IPAddress, on node: NodeID) -> [String] {
        rules[address]?.needs.filter { statuses[$0]?[node] == .down } ?? []
    }

    package func nodes(meetingNeedsOf address: IPAddress) -> [NodeID] {
        nodes.filter { node in rules[address]?.needs.allSatisfy { statuses[$0]?[node] == .up } ?? true }
    }

    /// An unfit node gets an address only if no fit one meets its needs, and a drained node only if no other does.
    package func placements(
        excluding excluded: Set<NodeID>, drained: Set<NodeID>, unfit: Set<NodeID>, nodeNamed: (String) -> NodeID?
    )
        -> [IPAddress: AddressPlacement]
    {
        var placements: [IPAddress: AddressPlacement] = [:]
        for (address, rule) in rules {
            let passing = Set(nodes(meetingNeedsOf: address)).subtracting(excluded)
            let ready = passing.isSubset(of: drained) ? passing : passing.subtracting(drained)
            // A node without a verdict keeps an ordinary address, but does not hold an exclusive one.
            let failing = nodes.filter { node in
                rule.isExclusive ? !passing.contains(node) : !unmetNeeds(of: address, on: node).isEmpty
            }
            placements[address] = AddressPlacement(
                ready: ready.isSubset(of: unfit) ? ready : ready.subtracting(unfit),
                failing: Set(failing),
                preferred: rule.preferredNode.flatMap(nodeNamed))
            placements[address]?.needs = Set(rule.needs)
            placements[address]?.isExclusive = rule.isExclusive
            placements[address]?.hasListeners = listeners.contains { listener in
                listener.isServed(on: address)
            }
        }
        return placements
    }
}

extension Upstream {
    /// Returns the backends that can meet a need. Reaching the standbys of a `failover` upstream serves no client.
    package func servingBackends(in state: ClusterState) -> [BackendKey] {
        let selected = state.selectedBackends[name]
        return backends.map { BackendKey(upstream: name, address: $0.address) }.filter { backend in
            let mode = state.backends[backend]?.mode ?? .enabled
            return mode == .enabled && (selected == nil || selected == backend.address)
        }
    }
}
