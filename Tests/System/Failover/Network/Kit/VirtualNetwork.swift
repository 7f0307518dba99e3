import Glibc
import Namespaces
import Posix
import Testing
import VirtualIP

/// A bridge that connects the test's machine to one machine per node. Each machine is a network namespace.
final class VirtualNetwork {
    static let client = "10.77.0.254"

    let nodes: ClosedRange<Int>

    init(nodes count: Int) throws {
        nodes = 1...count
        try Self.runChecked("mount", "-t", "tmpfs", "tmpfs", "/run")
        // Give the bridge a fixed MAC address. Otherwise it uses the lowest address of its ports, which changes
        // unannounced when a node is replaced.
        try Self.ip("link", "add", "switch0", "address", "02:00:00:77:00:fe", "type", "bridge")
        try Self.ip("address", "add", "\(Self.client)/24", "dev", "switch0")
        try Self.ip("link", "set", "switch0", "up")
        try Self.ip("-6", "address", "add", "fd77::fe/64", "dev", "switch0", "nodad")
        try Self.ip("link", "set", "lo", "up")
        for node in nodes { try add(node) }
    }

    deinit {
        // Rules for a deleted interface would apply again to a new interface with the same name.
        _ = try? Self.runChecked("nft", "flush ruleset")
        for node in nodes {
            // The kernel destroys a namespace asynchronously, but deletes a veth pair immediately when asked by name.
            try? Self.ip("link", "delete", "cable\(node)")
            try? Self.ip("netns", "delete", "gw\(node)")
        }
        try? Self.ip("link", "delete", "switch0")
        _ = try? Program.run("umount", ["/run"])
    }

    static func address(of node: Int) -> String { "10.77.0.\(node)" }

    /// Returns the program and leading arguments that run a command on a node's machine.
    static func launcher(for node: Int) -> (path: String, arguments: [String]) {
        (Program.find("nsenter")!, ["--net=/run/netns/gw\(node)", "--"])
    }

    /// Simulates pulling a node's cable: its interface loses the carrier.
    func disconnect(_ node: Int) throws { try Self.ip("link", "set", "cable\(node)", "down") }

    /// Removes all addresses from a node's interface. The guard of a disconnected machine may have been killed before
    /// it removed the virtual addresses.
    func flushAddresses(of node: Int) throws { _ = try Self.ipOnNode(node, "address", "flush", "dev", "eth0") }

    /// Makes the client's machine the default gateway of all nodes.
    func addDefaultRoutes() throws {
        for node in nodes { _ = try Self.ipOnNode(node, "route", "add", "default", "via", Self.client) }
    }

    func reconnect(_ node: Int) throws { try Self.ip("link", "set", "cable\(node)", "up") }

    /// Gives a node the interface eth1, in a network of its own. It vanishes with the node's namespace.
    func addSecondInterface(to node: Int) throws {
        _ = try Self.ipOnNode(node, "link", "add", "eth1", "up", "type", "veth", "peer", "name", "cable")
        _ = try Self.ipOnNode(node, "address", "add", "10.78.0.\(node)/24", "dev", "eth1")
        try setSecondCable(of: node, isPlugged: true)
    }

    func setSecondCable(of node: Int, isPlugged: Bool) throws {
        _ = try Self.ipOnNode(node, "link", "set", "cable", isPlugged ? "up" : "down")
    }

    /// Detaches a node's link from the bridge. The interface keeps its carrier, but no packets get through.
    func isolate(_ node: Int) throws { try Self.ip("link", "set", "cable\(node)", "nomaster") }

    enum Loss: String {
        /// Drops TCP and UDP packets from the other nodes. Clients still reach the node.
        case inboundRaft = "ip daddr != 10.77.0.254 ip saddr != 10.77.0.254 ip protocol { tcp, udp } drop"
        /// Drops all packets to the node.
        case allInbound = "drop"
        /// Drops IP packets and the router's ARP packets. The node still hears the ARP packets of the other nodes.
        case uplink = "arp saddr ip 10.77.0.254 drop; meta protocol ip drop"
        /// Drops large packets, as a switch with a smaller MTU would.
        case largePackets = "meta length > 1400 drop"
        case randomFifth = "numgen random mod 100 < 20 drop"
    }

    /// Drops packets to a node before they reach its machine.
    func dropPackets(_ loss: Loss, to node: Int) throws {
        try Self.runChecked(
            "nft",
            """
            table netdev loss\(node) {
                chain egress {
                    type filter hook egress device "cable\(node)" priority 0
                    \(loss.rawValue)
                }
            }
            """)
    }

    /// Drops the packets that a node sends from `addresses`, at the bridge's end of its link.
    func dropPacketsSent(by node: Int, from addresses: [SocketAddress]) throws {
        let rules = addresses.map { "\($0.ip.isIPv4 ? "ip" : "ip6") saddr \($0.ip) drop" }
        try Self.runChecked(
            "nft",
            """
            table netdev mute\(node) {
                chain ingress {
                    type filter hook ingress device "cable\(node)" priority 0
                    \(rules.joined(separator: "\n        "))
                }
            }
            """)
    }

    func stopDropping(by node: Int) throws { try Self.runChecked("nft", "delete table netdev mute\(node)") }

    func stopDropping(to node: Int) throws { try Self.runChecked("nft", "delete table netdev loss\(node)") }

    func macAddress(of node: Int) throws -> [UInt8] {
        let fields = try Self.ipOnNode(node, "link", "show", "dev", "eth0").split(separator: " ")
        let label = try #require(fields.firstIndex(of: "link/ether"))
        return fields[label + 1].split(separator: ":").compactMap { UInt8($0, radix: 16) }
    }

    /// Returns whether a node's machine has `address` on its interface. Uses netlink, because tests call this too often
    /// to start a process each time.
    func holds(_ node: Int, _ address: String) throws -> Bool {
        let ip = try #require(IPAddress(address))
        return try Namespace.inNetwork(at: "/run/netns/gw\(node)") {
            let interface = if_nametoindex("eth0")
            var netlink = try NetlinkSocket()
            return try netlink.addresses().contains {
                $0.address == ip && $0.interface == interface && $0.prefixLength == (ip.isIPv4 ? 32 : 128)
            }
        }
    }

    func holders(of address: String) throws -> [Int] { try nodes.filter { try holds($0, address) } }

    /// Returns the node to which the client's neighbour cache maps `address`.
    func neighbour(of address: String) throws -> Int? {
        let entry = try Program.run("ip", ["neighbour", "show", address, "dev", "switch0"]).output
        return try nodes.first { node in
            let link = try Self.ipOnNode(node, "link", "show", "dev", "eth0").split(separator: " ")
            guard let label = link.firstIndex(of: "link/ether") else { return false }
            return entry.contains(link[label + 1])
        }
    }

    private func add(_ node: Int) throws {
        try Self.ip("netns", "add", "gw\(node)")
        try Self.ip("link", "add", "cable\(node)", "type", "veth", "peer", "name", "eth0", "netns", "gw\(node)")
        try Self.ip("link", "set", "cable\(node)", "master", "switch0", "up")
        _ = try Self.ipOnNode(node, "address", "add", "\(Self.address(of: node))/24", "dev", "eth0")
        _ = try Self.ipOnNode(node, "-6", "address", "add", "fd77::\(node)/64", "dev", "eth0", "nodad")
        _ = try Self.ipOnNode(node, "link", "set", "eth0", "up")
        _ = try Self.ipOnNode(node, "link", "set", "lo", "up")
    }

    /// Runs `ip` on a node's machine and returns its output.
    private static func ipOnNode(_ node: Int, _ arguments: String...) throws -> String {
        try runChecked("ip", ["-netns", "gw\(node)"] + arguments)
    }

    private static func ip(_ arguments: String...) throws { try runChecked("ip", arguments) }

    private static func runChecked(_ program: String, _ arguments: String...) throws {
        try runChecked(program, arguments)
    }

    @discardableResult
    private static func runChecked(_ program: String, _ arguments: [String]) throws -> String {
        let outcome = try Program.run(program, arguments)
        try #require(outcome.succeeded, "\(program) \(arguments): \(outcome.output)")
        return outcome.output
    }
}
