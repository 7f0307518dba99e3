import Model
import Posix

extension SchemaField where Value == WithoutQuorumPolicy {
    static var withoutQuorum: SchemaField {
        .optional(
            "withoutQuorum", .choice, default: WithoutQuorumPolicy.release, parts: .refused,
            "What happens to the virtual addresses without a majority. \"release\": no node holds them. \"hold\": a "
                + "node that reaches its router and hears no other holder takes them, so two nodes can fail over, but "
                + "two holders are possible. Needs the provider \"netlink\"."
        )
    }
}

extension NodeConfiguration {
    /// Returns a problem if `gateway` asks this node to hold addresses without a quorum, and its settings do not allow it.
    package func withoutQuorumConflicts(with gateway: GatewayConfiguration) -> [String] {
        guard gateway.withoutQuorum == .hold else { return [] }
        switch virtualAddress {
        case .none: return []
        case .netlink(_, let probe):
            return probe.filter(gateway.virtualAddresses.contains).map {
                "virtualAddress.probe: \($0) is a virtual address; name a router, which answers while no node does"
            }
        case .routed, .exec, .loopback:
            return [
                "withoutQuorum: \"hold\" needs the provider \"netlink\", because it relies on ARP to find another holder; "
                    + "remove it, and use three nodes or a witness"
            ]
        }
    }
}
