import HTTP
import Model
import Posix
import VirtualIPModel

extension VirtualIPProviderSettings {
    /// The virtual address provider as it is written in the node file, in JSON5 syntax.
    fileprivate var text: String {
        switch self {
        case .loopback: "{ provider: \"loopback\" }"
        case .netlink(let interface, _): "{ provider: \"netlink\", interface: \"\(interface)\" }"
        case .routed: "{ provider: \"routed\" }"
        case .exec(let hook): "{ provider: \"exec\", command: \"\(hook.command)\" }"
        case .none: "{ provider: \"none\" }"
        }
    }
}

/// The values of the `virtualAddress.provider` key.
private enum VirtualAddressProviderKind: String, CaseIterable {
    case loopback
    case netlink
    case routed
    case exec
    case none
}

extension Schema where Value == VirtualIPProviderSettings {
    static let virtualAddressProvider = tagged(
        "provider", default: nil as VirtualAddressProviderKind?, write: { $0.text }
    ) { provider in
        switch provider {
        case .loopback: object(providerField, make: { _ in .loopback })
        case .netlink: object(providerField, interface, probe, make: { .netlink(interface: $1, probe: $2) })
        case .routed:
            object(
                providerField, convergenceTime, requireBGP,
                make: { .routed(RoutedSettings(convergenceTime: $1, requiresBGP: $2)) })
        case .exec:
            object(
                providerField, command, timeout, statusInterval, settleTime, claimFirst,
                make: { _, command, timeout, interval, settleTime, claimsFirst in
                    var limits = VirtualIPHookSettings.Limits(timeout: timeout, statusInterval: interval)
                    (limits.settleTime, limits.claimsFirst) = (settleTime, claimsFirst)
                    return .exec(VirtualIPHookSettings(command: command, limits: limits))
                })
        case .none: object(providerField, make: { _ in .none })
        }
    }

    private static var providerField: SchemaField<VirtualAddressProviderKind> {
        .required(
            "provider", .choice, parts: .refused,
            "\"netlink\": add the addresses to a network interface. \"exec\": run a command, as clouds require. "
                + "\"routed\": add them to lo, where a routing daemon announces them; see docs/cluster/routed.md. "
                + "\"loopback\": use 127.0.0.0/8, for tests on one machine. \"none\": never hold an address.")
    }

    private static var convergenceTime: SchemaField<Nanoseconds> {
        .optional(
            "convergenceTime", .duration(from: .milliseconds(100), to: .seconds(10)),
            default: RoutedSettings.defaultConvergenceTime, parts: .refused,
            "Longest time that the routers need to act on a new or withdrawn route. After a planned move, the old "
                + "holder keeps its route for this time, and forwards packets to the new holder for twice as long.")
    }

    private static var requireBGP: SchemaField<Bool> {
        .optional(
            "requireBGP", .boolean, default: true, parts: .refused,
            "Whether the addresses leave this node while its machine has no BGP connection. Turn it off if another "
                + "protocol, such as OSPF, announces them.")
    }

    private static var command: SchemaField<String> {
        .required(
            "command", .filePath, parts: .refused,
            "Command that claims, releases and checks an address. See docs/cluster/clouds.md.")
    }

    private static var timeout: SchemaField<Nanoseconds> {
        .optional(
            "timeout", .duration(from: .milliseconds(100), to: .seconds(60)), default: .seconds(15), parts: .refused,
            "Time after which the command is killed.")
    }

    private static var statusInterval: SchemaField<Nanoseconds> {
        .optional(
            "statusInterval", .duration(from: .milliseconds(100), to: .seconds(60)), default: .seconds(2),
            parts: .refused,
            "Time between two status checks of a held address.")
    }

    private static var settleTime: SchemaField<Nanoseconds> {
        .optional(
            "settleTime", .duration(from: .zero, to: .seconds(300)), default: .seconds(10), parts: .refused,
            "Time after a claim in which a status that denies it is ignored, because the reads of a cloud may lag.")
    }

    private static var claimFirst: SchemaField<Bool> {
        .optional(
            "claimFirst", .boolean, default: false, parts: .refused,
            "Release an address only after another node has claimed it, so that a move never leaves it nowhere. "
                + "The command's claim must take it from its holder.")
    }

    private static var probe: SchemaField<[IPAddress]> {
        let neighbour = Schema<IPAddress>.ipAddress.distinct().rule(
            { !$0.isUnspecified && !$0.isMulticast && !$0.isLoopback },
            message: "not the address of another machine", hint: "use the address of a router on the nodes' network")
        return .optional(
            "probe", .array(of: neighbour, count: 0...4), default: [], parts: .refused,
            "Routers on the network of the virtual addresses. Without a quorum, this node holds an address only while "
                + "one of them answers ARP or neighbour discovery. Default: the interface's default gateways."
        ).example("[\"192.0.2.1\"]")
    }

    private static var interface: SchemaField<String> {
        .required("interface", .interfaceName, parts: .refused, "Network interface for the virtual addresses.")
    }
}

extension Schema where Value == String {
    static var interfaceName: Schema {
        let expected = "an interface such as \"eth0\", of 1 to 15 bytes"
        return text(expected) { text throws(SchemaValueError) in
            guard 1...15 ~= text.utf8.count, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 && $0 != UInt8(ascii: "/") })
            else {
                throw SchemaValueError(message: "\(quoted(text)) is not an interface name", hint: "use \(expected)")
            }
            return text
        }
    }
}
