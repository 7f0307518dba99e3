import Glibc
import Model
import Posix
import Raft

/// A file in the data directory that tells the new process of an upgrade to make this node a cluster of one. Like
/// `force-new-cluster` on a stopped node, it thus needs write access to the directory.
package struct ForceNewClusterRequest {
    /// A request that an interrupted command has left behind must not affect a later upgrade.
    private static let lifetime = Nanoseconds.seconds(30)

    private let directory: String
    private var path: String { "\(directory)/force-new-cluster" }

    package init(dataDirectory: String) { directory = dataDirectory }

    package var exists: Bool { access(path, F_OK) == 0 }

    package func write() throws(SystemError) {
        try replaceFile(path, with: Array("\(WallTime.now().millisecondsSince1970)".utf8))
    }

    package func remove() { unlink(path) }

    private var isPending: Bool {
        guard let bytes = try? readFile(path, limit: 64), let number = Int64(String(decoding: bytes, as: UTF8.self)),
            case let (written, now) = (WallTime(millisecondsSince1970: number), WallTime.now())
        else { return false }
        return written <= now && now < written + Self.lifetime
    }

    /// Call this with the inherited lock on the directory, before Raft opens its log.
    package func carryOutIfPending(configPath: String) throws(StartupError) {
        guard isPending else { return }
        remove()
        do {
            let data = try OfflineDataDirectory(configPath: configPath)
            try data.forceNewCluster(inLocked: directory) { recovered throws(CommandError) in
                let plan = try ForcedClusterPlan(
                    recovered, for: data.configuration.node.id, in: directory)
                Log.warning("members: forcing a cluster of this node alone; removing \(plan.removedNodes)")
                return OfflineDataDirectory.ForcedClusterChange(plan, cluster: .random())
            }
        } catch {
            throw StartupError("force-new-cluster: \((error as? CommandError)?.lines.first ?? "\(error)")")
        }
    }
}
