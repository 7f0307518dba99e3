import HTTP
import Model
import Posix
import VirtualIPModel

/// An element of `virtualAddresses`.
struct VirtualAddressEntry: Sendable {
    var address: IPAddress
    var rule = AddressRule()
    var network: AddressNetwork = AddressNetwork()
}

extension SchemaField where Value == [VirtualAddressEntry] {
    static var virtualAddresses: SchemaField {
        let list = Schema<Value>.array(of: .virtualAddress, count: 0...GatewayConfiguration.Limit.virtualAddresses)
        return .optional(
            "virtualAddresses", list, default: [],
            parts: .refused,
            "Virtual IP addresses of the cluster. The leader holds them; if it fails, another node takes them over.")
    }
}

extension Schema where Value == VirtualAddressEntry {
    fileprivate static var virtualAddress: Schema {
        let (plain, full) = (withPrefixLength, withRule)
        return Schema(.shorthand(plain.shape, full: full.shape), write: plain.write) { node, reader in
            guard case .object = node.content else { return plain.read(node, &reader) }
            return full.read(node, &reader)
        }.distinct { "\($0.address)" }
    }

    private static var withPrefixLength: Schema {
        let host: Schema<IPAddress> = .hostAddress
        return Schema(host.shape, write: { entry in host.write(entry.address) }) { node, reader in
            guard let address = host.read(node, &reader) else { return nil }
            let length: UInt8? = node.string?.split(separator: "/").dropFirst().first.flatMap { UInt8($0) }
            return VirtualAddressEntry(address: address, network: AddressNetwork(prefixLength: length))
        }
    }

    private static var withRule: Schema {
        let address: SchemaField<VirtualAddressEntry> = .required(
            "address", withPrefixLength, parts: .refused, "The virtual IP address.")
        let needs: SchemaField<[String]> = .optional(
            "needs", .array(of: .upstreamName.distinct(), count: 0...16), default: [], parts: .refused,
            "Upstreams that must have a healthy backend, as the holder sees them. If one has none, the address moves to "
                + "a node for which all do.")
        let prefer: SchemaField<String?> = .optional(
            "prefer", Schema<String>.name, parts: .refused,
            "Name of the node to which the address returns. Default: it stays where it is.")
        let exclusive: SchemaField<Bool> = .optional(
            "exclusive", Schema<Bool>.boolean, default: false, parts: .refused,
            "Whether only a node that meets the needs may hold the address, as for a database's primary. If none does, "
                + "nobody holds it.")
        let interface: SchemaField<String?> = .optional(
            "interface", Schema<String>.interfaceName, parts: .refused,
            "Network interface for the address on every node. Default: the one in the address's network, or else the "
                + "one in the node file.")
        return object(
            address, interface.example("\"eth1\""), needs.example("[\"127.0.0.1:53\"]"), exclusive,
            prefer.example("\"gw1\"")
        ) { plain, interface, needs, isExclusive, preferredNode in
            var entry: VirtualAddressEntry = plain
            entry.network.interface = interface
            entry.rule = AddressRule(needs: needs, preferredNode: preferredNode, isExclusive: isExclusive)
            return entry
        }.rule(
            at: "exclusive", { entry in !entry.rule.isExclusive || !entry.rule.needs.isEmpty },
            message: "has no effect without needs", hint: "list the upstream that only the primary passes in needs")
    }
}

extension Schema where Value == IPAddress {
    /// The schema of a machine's address. It may have the prefix length of its network, as `ip address` shows it.
    static var hostAddress: Schema {
        let plain = ipAddress
        return Schema(plain.shape, write: plain.write) { node, reader in
            let parts = node.string?.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false) ?? []
            guard parts.count == 2, let address = IPAddress(String(parts[0])) else { return plain.read(node, &reader) }
            let (text, bits) = (quoted(node.string ?? ""), address.isIPv4 ? 32 : 128)
            guard parts[1].allSatisfy(\.isNumber), let length = Int(parts[1]), 1...bits ~= length else {
                let hint =
                    parts[1].contains(" ")
                    ? "omit the options; a virtual address has the key interface" : "use 1 to \(bits)"
                reader.report(at: node.offset, "\(text) has an invalid prefix length", hint)
                return nil
            }
            if length < bits - 1, IPNetwork(address, prefixLength: length) != nil {
                reader.report(at: node.offset, "\(text) is a network", "list each address by itself")
                return nil
            }
            return address
        }.rule(
            { !$0.isUnspecified && !$0.isMulticast },
            message: "not a unicast address", hint: "use an unused unicast address on the nodes' network")
    }
}

extension Schema where Value == GatewayConfiguration {
    var withAddressRules: Schema {
        rule(
            at: "virtualAddresses",
            { gateway in
                let needed = gateway.neededUpstreams
                return !gateway.upstreams.contains { $0.health == nil && needed.contains($0.name) }
            }, message: "an address needs an upstream that has no health check", hint: "give the upstream one"
        ).rule(
            at: "anycast", { !$0.isAnycast || $0.addressRules.isEmpty },
            message: "cannot be combined with needs or prefer, because it puts every address on every node",
            hint: "remove one of them")
    }
}
