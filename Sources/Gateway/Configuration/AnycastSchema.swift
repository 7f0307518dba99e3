import Model
import Posix

extension SchemaField where Value == Bool {
    static var anycast: SchemaField {
        .optional(
            "anycast", .boolean, default: false, parts: .refused,
            "Let every fit node hold every virtual address, with or without a quorum, so that the routers distribute "
                + "the clients. Connections do not survive a change of routes. Needs the provider \"routed\"."
        )
    }
}

extension Schema where Value == GatewayConfiguration {
    var withAnycastRules: Schema {
        rule(
            at: "anycast", { !$0.isAnycast || !$0.virtualAddresses.isEmpty },
            message: "there is no virtual address to announce", hint: "add virtualAddresses, or remove it"
        ).rule(
            at: "spreadVirtualAddresses", { !$0.isAnycast || !$0.spreadsAddresses },
            message: "cannot be combined with anycast, which puts every address on every node", hint: "remove it"
        ).rule(
            at: "withoutQuorum", { !$0.isAnycast || $0.withoutQuorum == .release },
            message: "cannot be combined with anycast, which needs no quorum", hint: "remove it"
        )
    }
}

extension GatewayConfiguration {
    /// Returns a problem if anycast is on, although the named nodes have a provider that cannot take part.
    package func anycastConflicts(withUnrouted nodes: [String]) -> [String] {
        guard isAnycast, !nodes.isEmpty else { return [] }
        return [
            "anycast: \(nodes.joined(separator: ", ")) would hold no virtual address, because anycast needs the provider "
                + "\"routed\"; set virtualAddress.provider in the node files first"
        ]
    }
}

extension NodeConfiguration {
    func anycastConflicts(with gateway: GatewayConfiguration) -> [String] {
        switch virtualAddress {
        case .none, .routed: []
        case .netlink, .exec, .loopback: gateway.anycastConflicts(withUnrouted: [node.name])
        }
    }
}
