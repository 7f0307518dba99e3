import CLinux
import FoundationEssentials
import Glibc
import Posix
import Raft

/// Finds the process of a node without its admin API.
enum RunningNodeFinder {
    /// Returns the node that runs on the data directory. The process ID in the lock file may be stale or belong to a
    /// command that restores a backup, so the process must have the file open and be ready for SIGUSR2.
    static func process(of dataDirectory: String) -> pid_t? {
        let path = "\(dataDirectory)/\(DirectoryLock.fileName)"
        guard let lock = identity(of: path), let pid = DirectoryLock.recordedPID(at: path), blocksUpgradeSignal(pid),
            let descriptors = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd")
        else { return nil }
        return descriptors.contains { identity(of: "/proc/\(pid)/fd/\($0)") == lock } ? pid : nil
    }

    private static func blocksUpgradeSignal(_ pid: pid_t) -> Bool {
        guard let status = try? readFile("/proc/\(pid)/status", limit: 1 << 16) else { return false }
        let line = String(decoding: status, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix("SigBlk:") }
        let blocked = line?.split(whereSeparator: \.isWhitespace).last.flatMap { UInt64($0, radix: 16) } ?? 0
        return blocked & (1 << UInt64(SIGUSR2 - 1)) != 0
    }

    private static func identity(of path: String) -> [UInt]? {
        var status = stat()
        return stat(path, &status) == 0 ? [status.st_dev, status.st_ino] : nil
    }
}
