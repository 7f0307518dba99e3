import Admin
import CLinux
import Glibc
import Model
import Posix
import State
import Synchronization

/// Warns if the gateway file, as read at startup, was edited but never applied. The file only seeds a cluster's first
/// configuration, which surprises operators who edit it and restart the node.
package final class UnappliedConfigEditDetector: Sendable {
    /// The number of once-per-second calls before the gateway file is first compared with the active configuration.
    /// This gives the node time to learn the cluster's current configuration rather than the one on its disk.
    private static let warmUpChecks = 3

    private struct State {
        var checkCount = 0
        var comparedRevision = ConfigurationRevision.none
    }

    private let path: String
    private let source: [UInt8]
    private let editedAt: WallTime
    private let state = Lock(State())

    /// Reads the gateway file. Returns nil if the node file names none or the file cannot be read.
    init?(path: String?) {
        guard let path, let source = try? CommandLineFileIO.readConfiguration(path, allowsPipes: false),
            let status = try? fileStatus(path)
        else { return nil }
        self.path = path
        self.source = source
        editedAt = WallTime(
            millisecondsSince1970: Int64(status.st_mtim.tv_sec) * 1000 + Int64(status.st_mtim.tv_nsec) / 1_000_000)
    }

    /// Compares the gateway file with the current configuration, once per revision. Call about once per second while
    /// there is a quorum.
    func compare(with record: CommittedConfiguration, _ vitals: LocalNodeVitals) {
        let isDue = state.withLock { state in
            state.checkCount += 1
            guard state.checkCount >= Self.warmUpChecks, state.comparedRevision != record.revision else { return false }
            state.comparedRevision = record.revision
            return true
        }
        guard isDue else { return }
        guard Self.isUnappliedEdit(source, editedAt: editedAt, record) else {
            return vitals.resolveProblem("gateway file")
        }
        let what = "\(path) was edited but not applied: it differs from revision \(record.revision), which is in force"
        let command = "gwnode config apply \(path)"
        Log.warning(
            "config: \(what); `\(command)`", [.event("gateway-file-differs"), .revision(record.revision.number)])
        vitals.recordProblem(
            "gateway file", .warning, summary: what, effect: "the edits have no effect yet", command: command)
    }

    /// Returns whether the gateway file was edited after the current configuration was applied, and differs from it. An
    /// older file has simply been superseded.
    package static func isUnappliedEdit(_ source: [UInt8], editedAt: WallTime, _ record: CommittedConfiguration) -> Bool
    {
        record.at < editedAt && !record.source.utf8.elementsEqual(source)
    }
}
