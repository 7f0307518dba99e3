import Raft

extension NodeMetrics {
    func write(forwarding page: inout PrometheusTextWriter, of document: StatusDocument) {
        let node = document.nodes.first { $0.id == status.node.number }
        let forwarding = node?.forwarding
        page.gauge(
            "gwnode_forwarding_available", "1 if this node can keep its connections when its addresses move away.",
            forwarding != nil && forwarding?.obstacle == nil ? 1 : 0)
        page.gauge(
            "gwnode_forwarding_owned_connections",
            "Connections that this node still serves for virtual addresses that it no longer holds.",
            forwarding?.ownedConnections ?? 0)
        page.gauge(
            "gwnode_forwarding_remaining_seconds", "Time until this node ends the last of its forwarded connections.",
            forwarding?.endsInSeconds ?? 0)
        page.gauge(
            "gwnode_forwarding_blocked_peers", "Nodes whose forwarded frames do not reach this node.",
            forwarding?.blockedPeers.count ?? 0)
        page.gauge(
            "gwnode_safe_to_switch_off",
            "1 if this node is drained, and clients of the virtual addresses do not need it.",
            node?.drain?.safeToSwitchOff == true ? 1 : 0)
    }
}
