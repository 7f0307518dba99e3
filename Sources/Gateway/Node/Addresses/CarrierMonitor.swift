import Admin
import Glibc
import Model
import Posix
import VirtualIP

/// Reports that an interface for the virtual addresses has no carrier, or lacks IPv6. On a standby whose peers use
/// another interface, nothing else would show that before a failover.
struct CarrierMonitor {
    private static let mainSubject: String = "carrier"
    private static let subjectPrefix: String = "interface "
    private static let interval = Nanoseconds.milliseconds(500)

    private let mainInterface: String
    private var interfaces: VirtualIPInterfaces
    private var nextCheck = Instant.zero
    /// The addresses whose interface, other than the main one, has no carrier, and those that lack IPv6.
    private(set) var unusableAddresses: Set<IPAddress> = []

    init?(_ node: NodeConfiguration) {
        guard case .netlink(let interface, _) = node.virtualAddress else { return nil }
        mainInterface = interface
        interfaces = VirtualIPInterfaces(main: interface)
    }

    mutating func update(_ dataPlane: DataPlaneState, at now: Instant) {
        guard now >= nextCheck, case let addresses = dataPlane.configuration?.virtualAddresses ?? [],
            let unplugged = try? interfacesWithoutCarrier(for: dataPlane.configuration)
        else { return }
        let lacksMainCarrier = unplugged.contains(mainInterface)
        // Peers may hear this node as soon as the carrier returns, so that is checked at every event.
        nextCheck = lacksMainCarrier ? now : now + Self.interval
        let others: [String] = unplugged.filter { $0 != mainInterface }
        let withoutIPv6: [String] = Set(addresses.filter { !$0.isIPv4 }.map(interface)).filter(isIPv6Disabled).sorted()
        let unusable: [IPAddress] = addresses.filter { address in
            others.contains(interface(of: address)) || !address.isIPv4 && withoutIPv6.contains(interface(of: address))
        }
        unusableAddresses = Set(unusable)
        let problems: [ClusterProblem] = others.map(carrierProblem) + withoutIPv6.map(ipv6Problem)
        let report: LocalNodeVitals = dataPlane.vitals
        report.record(
            .noCarrier, problems: lacksMainCarrier ? [carrierProblem(of: mainInterface)] : [],
            replacing: Self.mainSubject)
        report.record(
            .unusableInterface, count: unusable.count, addresses: unusable, problems: problems,
            replacing: Self.subjectPrefix)
    }

    private func interface(of address: IPAddress) -> String { interfaces.names[address] ?? mainInterface }

    private func carrierProblem(of interface: String) -> ClusterProblem {
        let isMain = interface == mainInterface
        return ClusterProblem(
            isMain ? Self.mainSubject : Self.subjectPrefix + interface, .degraded,
            summary: "\(interface) is down or has no carrier",
            effect: "this node cannot hold the virtual addresses\(isMain ? "" : " in that network")",
            command: "ip link show \(interface)", since: .now())
    }

    private func isIPv6Disabled(on interface: String) -> Bool {
        if ListenAddressSet.wildcardAddress.isIPv4 { return true }
        return (try? readFile("/proc/sys/net/ipv6/conf/\(interface)/disable_ipv6", limit: 16))?.first
            == UInt8(ascii: "1")
    }

    private func ipv6Problem(of interface: String) -> ClusterProblem {
        ClusterProblem(
            "\(Self.subjectPrefix)\(interface) without IPv6", .degraded, summary: "IPv6 is disabled on \(interface)",
            effect: "this node cannot hold the virtual IPv6 addresses",
            command: "sysctl -w net/ipv6/conf/\(interface)/disable_ipv6=0", since: .now())
    }

    private mutating func interfacesWithoutCarrier(for gateway: GatewayConfiguration?) throws(SystemError) -> [String] {
        var socket = try NetlinkSocket()
        interfaces.update(
            gateway?.virtualAddresses ?? [], networks: gateway?.addressNetworks ?? [:], present: try socket.addresses())
        var unplugged: [String] = []
        for name in Set(interfaces.names.values).union([mainInterface]).sorted() {
            let index = if_nametoindex(name)
            let isAbsent = index == 0 && errno == ENODEV
            if isAbsent { unplugged.append(name) } else if try !socket.isUp(interface: index) { unplugged.append(name) }
        }
        return unplugged
    }
}
