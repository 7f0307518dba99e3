import Glibc
import Model
import Node
import Posix
import Raft
import State

/// Looks for another quorum when a node first starts after `force-new-cluster`. The command cannot notice a survivor that
/// was forced too, as long as that has not started. Only the operator can tell that a quorum belongs to an unrelated cluster.
struct ForcedStartCheck {
    private enum Key: String {
        /// The Raft address of a former member.
        case member
        /// The same for one that starts first, because its ID is lower and its machine responded to the command.
        case earlier
        /// The same for one that had a quorum. The node stays refused while that one is stopped.
        case conflict
    }

    private static let name: String = "forced"
    private static let title: String = "gwnode forced 1"
    /// A node that starts at the same moment has a quorum within this time.
    private static let delayPerEarlierMember: Nanoseconds = .seconds(3)
    private static let maxDelay: Nanoseconds = .seconds(12)

    private let node: NodeConfiguration
    private var path: String { "\(node.dataDirectory)/\(Self.name)" }

    init(_ node: NodeConfiguration) { self.node = node }

    /// - Parameter conflict: The Raft address at which the command has found a quorum.
    func schedule(after plan: ForcedClusterPlan, _ probe: RaftPortProbe, conflict: String?) throws(CommandError) {
        if let conflict { return try save([(.conflict, conflict)]) }
        let members: [(Key, String)] = plan.otherMembers.map { member in
            (member.id < node.node.id && probe.isMachineUp(member.raft) ? .earlier : .member, member.raft)
        }
        try save(members)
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
        return explanation(of: other)
    }

    func explanation(of conflict: String) -> String {
        "the former member at \(conflict) has had a quorum since "
            + "`gwnode force-new-cluster` ran here. Keep that cluster, and "
            + (node.peers.isEmpty ? "join it with --rejoin" : "add this machine to it with a new id")
            + ". If that node belongs to an unrelated cluster, or you stop it for good, delete \(path) instead"
    }

    private static func values(of key: Key, in lines: [ChecksummedTextFile.Line]) -> [String] {
        lines.filter { $0.key == key.rawValue }.map(\.value)
    }

    private func findConflict(_ lines: [ChecksummedTextFile.Line]) -> String? {
        let earlier: [String] = Self.values(of: .earlier, in: lines)
        sleep(for: min(Self.delayPerEarlierMember * UInt64(earlier.count), Self.maxDelay))
        let members: [String] = earlier + Self.values(of: .member, in: lines)
        return members.first(where: RaftPortProbe(members, timeout: .milliseconds(500)).hasQuorum)
    }

    private func save(_ lines: [(key: Key, value: String)]) throws(CommandError) {
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title, lines: lines.map { .init(key: $0.key.rawValue, value: $0.value) })
        try OfflineDataDirectory.asOwner(of: node.dataDirectory) {
            try replaceFile("\($0)/\(Self.name)", with: file.encoded())
        }
    }
}
