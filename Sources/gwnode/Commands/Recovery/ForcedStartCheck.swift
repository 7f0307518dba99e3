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
    }

    private static let name: String = "forced"
    private static let title: String = "gwnode forced 1"
    /// A node that starts at the same moment has a quorum within this time.
    private static let delayPerEarlierMember: Nanoseconds = .seconds(3)
    private static let maxDelay: Nanoseconds = .seconds(12)

    private let node: NodeConfiguration
    private var path: String { "\(node.dataDirectory)/\(Self.name)" }

    init(_ node: NodeConfiguration) { self.node = node }

    func schedule(formerMembers: [MemberRecord], _ probe: RaftPortProbe) throws(CommandError) {
        try save(
            formerMembers.map { ($0.id < node.node.id && probe.isMachineUp($0.raft) ? .earlier : .member, $0.raft) })
    }

    /// Returns why the node must not start, or nil if it may.
    func refusal() -> String? {
        guard let bytes = try? readFile(path, limit: 1 << 16) else { return nil }
        let lines: [ChecksummedTextFile.Line] = (try? ChecksummedTextFile.decode(bytes, title: Self.title))?.lines ?? []
        guard let other = lines.first(where: { $0.key == Key.conflict.rawValue })?.value ?? findQuorum(among: lines)
        else {
            unlink(path)
            return nil
        }
        try? save([(.conflict, other)])
        return "the former member at \(other) has had a quorum since `gwnode force-new-cluster` ran here, probably "
            + "because it was forced too. Keep that cluster, and "
            + (node.peers.isEmpty ? "join it with --rejoin" : "add this machine to it with a new id")
            + ". To keep this one instead, stop that node for good, and delete \(path)"
    }

    private func findQuorum(among lines: [ChecksummedTextFile.Line]) -> String? {
        let earlierCount: Int = lines.count { $0.key == Key.earlier.rawValue }
        sleep(for: min(Self.delayPerEarlierMember * UInt64(earlierCount), Self.maxDelay))
        let members: [String] = lines.map(\.value)
        return members.first(where: RaftPortProbe(members, timeout: .milliseconds(500)).hasQuorum)
    }

    private func save(_ lines: [(key: Key, member: String)]) throws(CommandError) {
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title, lines: lines.map { .init(key: $0.key.rawValue, value: $0.member) })
        try OfflineDataDirectory.asOwner(of: node.dataDirectory) {
            try replaceFile("\($0)/\(Self.name)", with: file.encoded())
        }
    }
}
