import Admin
import HTTP
import Model
import Posix
import State
import VirtualIP

/// Reports the settings that do not fit the addresses that this machine has now. Confined to the control thread.
struct MachineAddressMonitor {
    private static let subjectPrefix: String = "machine: "
    private static let interval: Nanoseconds = .seconds(2)

    private let context: NodeContext
    private var nextCheck: Instant = .zero
    /// A Raft address that was never on an interface works in another way, such as through a local route.
    private var hadRaftAddress: Bool = false

    init(_ context: NodeContext) { self.context = context }

    private var node: NodeConfiguration { context.configuration }

    mutating func update() {
        guard Instant.now() >= nextCheck else { return }
        nextCheck = .now() + Self.interval
        guard var netlink = try? NetlinkSocket(), let present = try? netlink.addresses() else { return }
        var problems: [ClusterProblem] = checkRaftAddress(among: present)
        if let gateway = context.dataPlane.configuration, !node.isWitness {
            problems += checkListeners(of: gateway, among: present)
        }
        context.dataPlane.vitals.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }

    private mutating func checkRaftAddress(among present: [InterfaceAddress]) -> [ClusterProblem] {
        guard let address = node.localPeer?.raft.numericAddress?.ip else { return [] }
        let isPresent = present.contains { $0.address == address }
        hadRaftAddress = hadRaftAddress || isPresent
        guard hadRaftAddress, !isPresent else { return [] }
        return [
            ClusterProblem(
                Self.subjectPrefix + "own address", .degraded,
                summary: "its machine no longer has the address \(address)",
                effect: "the other nodes cannot reach it; restore that address, or \(node.renumberingAdvice)",
                command: "ip -brief address", since: .now())
        ]
    }

    /// A listener may name one address of each machine, so only a listener without any known address is reported.
    private func checkListeners(of gateway: GatewayConfiguration, among present: [InterfaceAddress]) -> [ClusterProblem]
    {
        let members = MemberDirectory(of: context.view.current, node).members.compactMap { SocketAddress($0.raft)?.ip }
        let known = Set<IPAddress>(present.map(\.address) + gateway.virtualAddresses + members)
        return gateway.listeners.compactMap { listener -> ClusterProblem? in
            guard let first = listener.addresses.first,
                !listener.addresses.contains(where: { $0.isLoopback || $0.isUnspecified || known.contains($0) })
            else { return nil }
            return ClusterProblem(
                Self.subjectPrefix + "listener \(listener.name)", .warning,
                summary:
                    "listener \(listener.name) is on \(first), which is neither a virtual address nor this machine's",
                effect: "no client reaches it there; correct its addresses, or add that one to virtualAddresses",
                command: "ip -brief address", since: .now())
        }
    }
}
