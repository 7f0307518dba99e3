import CLinux
import Glibc
import Model
import Posix
import Raft
import VirtualIP

/// Finds the running processes of this node, and asks their programs for their versions. The old process's offer has no
/// version, and it tells of its guard and of replaced processes only after it has given up consensus.
struct UpgradeParticipantFinder {
    private static let versionTimeout: Nanoseconds = .seconds(2)

    let oldProcess: pid_t
    let nodeFile: String
    let guardTarget: VirtualIPGuardTarget?

    /// Omits a process that this one may not inspect, such as the first one of a program with file capabilities.
    func find() -> [UpgradeParticipant] {
        // This program has accepted them all before, and a rollback must never be refused.
        if Self.shares("exe", with: oldProcess) { return [] }
        let entries: [String] = (try? PosixFileSystem().names(in: "/proc")) ?? []
        return entries.compactMap { pid_t($0) }.compactMap { pid in
            guard let role = role(of: pid), !Self.shares("exe", with: pid) else { return nil }
            return UpgradeParticipant(role, pid: pid, versionOutput: Self.versionOutput(of: pid))
        }
    }

    private func role(of pid: pid_t) -> UpgradeParticipant.Role? {
        if pid == oldProcess { return .oldProcess }
        let arguments: [String] = Self.read("cmdline", of: pid).split(separator: "\0").dropFirst().map { String($0) }
        // All processes of a node inherit these. The user matters most, because this process runs what it finds.
        guard let role = role(startedWith: arguments), Self.userIDs(of: pid) == Self.userIDs(of: getpid()),
            ["ns/net", "ns/mnt", "cwd"].allSatisfy({ Self.shares($0, with: pid) })
        else { return nil }
        return role
    }

    private func role(startedWith arguments: [String]) -> UpgradeParticipant.Role? {
        if let guardTarget, arguments == [VirtualIPGuardMain.subcommand] + guardTarget.arguments {
            return .guardProcess
        }
        guard arguments.first == "run" || arguments.first == UpgradeSuccessorProcess.command else { return nil }
        let file: String? = arguments == ["run"] ? ServiceEnvironment.nodeFile : arguments.last
        return file == nodeFile || file == "--config=\(nodeFile)" ? .replacedProcess : nil
    }

    /// The link in /proc leads to the program even after an installation has replaced its file.
    private static func versionOutput(of pid: pid_t) -> String {
        guard let child = try? OutputCapturingProcess("/proc/\(pid)/exe", ["--version"], keeping: 4096) else {
            return ""
        }
        let deadline: Instant = .now() + versionTimeout
        while child.descriptor >= 0, Instant.now() < deadline {
            Poll.wait(for: child.descriptor, until: deadline)
            child.read()
        }
        child.process.signal(SIGKILL)
        _ = child.process.wait()
        return String(decoding: child.output, as: UTF8.self)
    }

    /// Returns whether a link in the /proc directories of this process and another leads to the same file.
    private static func shares(_ link: String, with pid: pid_t) -> Bool {
        guard let theirs = try? fileStatus("/proc/\(pid)/\(link)"), let own = try? fileStatus("/proc/self/\(link)")
        else { return false }
        return theirs.st_dev == own.st_dev && theirs.st_ino == own.st_ino
    }

    private static func userIDs(of pid: pid_t) -> Substring? {
        read("status", of: pid).split(separator: "\n").first { $0.hasPrefix("Uid:") }
    }

    private static func read(_ file: String, of pid: pid_t) -> String {
        String(decoding: (try? readFile("/proc/\(pid)/\(file)", limit: 1 << 16)) ?? [], as: UTF8.self)
    }
}
