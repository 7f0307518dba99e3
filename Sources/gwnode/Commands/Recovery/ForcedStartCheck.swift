import Glibc
import Model
import Node
import Posix
import Raft
import State

/// Looks for another quorum when a node first starts after `force-new-cluster`. The command cannot notice a survivor that
/// was forced too, as long as that has not started.
struct ForcedStartCheck {
    private enum Key: String {
        /// The Raft address of a former member.
        case member
        /// The same for one that starts first, because its ID is lower and its machine responded to the command.
        case earlier
        /// The same for one that had a quorum. The node stays refused while that one is stopped.
        case conflict
        /// A virtual address.
        case address
    }

    private static let name: String = "forced"
    private static let title: String = "gwnode forced 1"
    /// A node that starts at the same moment has a quorum within this time.
    private static let delayPerEarlierMember: Nanoseconds = .seconds(3)
    private static let maxDelay: Nanoseconds = .seconds(12)

    private let node: NodeConfiguration
    private var path: String { "\(node.dataDirectory)/\(Self.name)" }

    init(_ node: NodeConfiguration) { self.node = node }

    func schedule(after plan: ForcedClusterPlan, _ probe: RaftPortProbe) throws(CommandError) {
        let members: [(Key, String)] = plan.otherMembers.map { member in
            (member.id < node.node.id && probe.isMachineUp(member.raft) ? .earlier : .member, member.raft)
        }
        try save(members + plan.virtualAddresses.map { (.address, "\($0)") })
    }

    /// Returns why the node must not start, or nil if it may.
    func refusal() -> String? {
        guard let bytes = try? readFile(path, limit: 1 << 16) else { return nil }
        let lines: [ChecksummedTextFile.Line] = (try? ChecksummedTextFile.decode(bytes, title: Self.title))?.lines ?? []
        guard let other = Self.values(of: .conflict, in: lines).first ?? findConflict(lines) else {
            unlink(path)
            return nil
        }
        try? save([(.conflict, other)])
        return "the former member at \(other) has had a quorum since `gwnode force-new-cluster` ran here, probably "
            + "because it was forced too. Keep that cluster, and "
            + (node.peers.isEmpty ? "join it with --rejoin" : "add this machine to it with a new id")
            + ". If that node is unrelated, or you stop it for good, delete \(path) instead"
    }

    private static func values(of key: Key, in lines: [ChecksummedTextFile.Line]) -> [String] {
        lines.filter { $0.key == key.rawValue }.map(\.value)
    }

    private func findConflict(_ lines: [ChecksummedTextFile.Line]) -> String? {
        let earlier: [String] = Self.values(of: .earlier, in: lines)
        sleep(for: min(Self.delayPerEarlierMember * UInt64(earlier.count), Self.maxDelay))
        let members: [String] = earlier + Self.values(of: .member, in: lines)
        guard let other = members.first(where: RaftPortProbe(members, timeout: .milliseconds(500)).hasQuorum) else {
            return nil
        }
        // An unrelated cluster may have got a lost member's address. Only on an Ethernet can ARP tell the difference.
        guard case .netlink(let interface, _) = node.virtualAddress else { return other }
        let addresses: [IPAddress] = Self.values(of: .address, in: lines).compactMap { IPAddress($0) }
        return (try? MachineNetwork.requireUnused(addresses, on: interface, advice: "")) == nil ? other : nil
    }

    private func save(_ lines: [(key: Key, value: String)]) throws(CommandError) {
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title, lines: lines.map { .init(key: $0.key.rawValue, value: $0.value) })
        try OfflineDataDirectory.asOwner(of: node.dataDirectory) {
            try replaceFile("\($0)/\(Self.name)", with: file.encoded())
        }
    }
}
