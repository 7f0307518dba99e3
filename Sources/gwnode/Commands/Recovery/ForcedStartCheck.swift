import Glibc
import HTTP
import Model
import Node
import Posix
import Raft
import State
import VirtualIP

/// Repeats the probe of `force-new-cluster` for used addresses when the node next starts. The command cannot notice
/// another survivor that was forced too, as long as that has not started.
struct ForcedStartCheck {
    private static let name: String = "forced"
    private static let title: String = "gwnode forced 1"
    /// A node that starts at the same moment has probed and claimed the addresses within this time.
    private static let delayPerSurvivor: Nanoseconds = .seconds(3)
    private static let maxSurvivors: UInt64 = 4

    private let node: NodeConfiguration
    private var path: String { "\(node.dataDirectory)/\(Self.name)" }

    init(_ node: NodeConfiguration) { self.node = node }

    /// Former members whose machines still respond get their turn first if they have a lower ID.
    func schedule(for addresses: [IPAddress], formerMembers: [MemberRecord]) throws(CommandError) {
        let survivors: Int = formerMembers.count { $0.id < node.node.id && Self.isMachineUp($0) }
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title,
            lines: [.init(key: "survivors", value: "\(survivors)")]
                + addresses.map { .init(key: "address", value: "\($0)") })
        try OfflineDataDirectory.asOwner(of: node.dataDirectory) {
            try replaceFile("\($0)/\(Self.name)", with: file.encoded())
        }
    }

    private static func isMachineUp(_ member: MemberRecord) -> Bool {
        let endpoints: [SocketAddress] = (try? HostPort(parsing: member.raft)?.resolved()) ?? []
        let failures: [SocketAddress: Int32] = TCPPortProbe.failures(of: endpoints, within: .seconds(1)) ?? [:]
        return endpoints.contains { failures[$0] == nil || failures[$0] == ECONNREFUSED }
    }

    /// Throws if another machine has one of the addresses. The check is then due again at the next start.
    func run() throws(CommandError) {
        guard let bytes = try? readFile(path, limit: 1 << 16) else { return }
        if let file = try? ChecksummedTextFile.decode(bytes, title: Self.title),
            case let addresses = file.lines.filter({ $0.key == "address" }).compactMap({ IPAddress($0.value) }),
            !addresses.isEmpty, case .netlink(let interface, _) = node.virtualAddress
        {
            let survivors: UInt64 = (try? UInt64(file.value("survivors"))) ?? 0
            sleep(for: Self.delayPerSurvivor * min(survivors, Self.maxSurvivors))
            try MachineNetwork.requireUnused(
                addresses, on: interface,
                advice: "if `gwnode force-new-cluster` was run there too, keep that cluster, and "
                    + (node.peers.isEmpty ? "join it with --rejoin" : "add this machine to it with a new id")
                    + ". Otherwise stop that machine, or delete \(path) to start anyway")
        }
        unlink(path)
    }
}
