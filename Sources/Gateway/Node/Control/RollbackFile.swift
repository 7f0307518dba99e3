import Glibc
import Posix
import Raft

/// Records that a peer has recognized this data directory as an older copy.
package struct RollbackFile {
    package struct Verdict: Equatable {
        /// The name of the first peer that gave the verdict. It may have been rolled back too, only not as far.
        package var intactNode: String
        /// All peers that gave it. The newest of them does not repeat it once it accepts this node again.
        package var newerPeers: Set<NodeID>

        package init(intactNode: String, newerPeers: Set<NodeID> = []) {
            self.intactNode = intactNode
            self.newerPeers = newerPeers
        }
    }

    package let path: String

    package init(dataDirectory: String) { path = "\(dataDirectory)/rolled-back" }

    /// An unreadable file still is a verdict.
    package func load() -> Verdict? {
        guard access(path, F_OK) == 0 else { return nil }
        let bytes: [UInt8] = (try? readFile(path, limit: 4096)) ?? []
        let lines: [String] = bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
        return Verdict(
            intactNode: lines.first.map { printable($0) } ?? "another node",
            newerPeers: Set(lines.dropFirst().compactMap { UInt64($0) }.map(NodeID.init)))
    }

    package func save(_ verdict: Verdict) {
        let lines: [String] = [verdict.intactNode] + verdict.newerPeers.sorted().map(\.description)
        saveFile(path, lines.flatMap { "\($0)\n".utf8 }) { Log.warning("members: cannot record the rollback: \($0)") }
    }

    package func remove() {
        saveFile(path, nil) { Log.warning("members: cannot remove the record of the rollback: \($0)") }
    }
}
