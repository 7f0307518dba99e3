import Admin
import CLinux
import Configuration
import Glibc
import Model
import Node
import Posix
import Raft

/// A node's process on this machine. It is found by the pid in the cluster status, and verified against the node file
/// that it was started with.
final class LocalNodeProcess {
    let id: UInt64
    private let pid: pid_t
    private let pidfd: FileDescriptor
    private let program: String
    private let arguments: [String]
    private let directory: String
    private let environment: [String]
    /// Whether systemd restarts the node's process when it exits. A failover drill that kills the process must then not
    /// restart it too.
    private let isManagedBySystemd: Bool
    /// The standard output of the node process that the drill killed. The restarted process inherits it.
    private var output: FileDescriptor?

    private static let exitTimeout = Nanoseconds.seconds(30)

    /// The reason why a failover drill cannot inject a fault into a node's process.
    struct UnusableProcessError: Error {
        let reason: String
    }

    init(_ node: StatusDocument.Node, cluster: String) throws(UnusableProcessError) {
        guard let pid = node.pid, pid > 1 else {
            throw UnusableProcessError(reason: "is the main process of a container")
        }
        let raw = clinux_pidfd_open(pid)
        guard raw >= 0 else { throw UnusableProcessError(reason: "does not run on this machine") }
        pidfd = FileDescriptor(owning: raw)
        var argv = Self.readNullSeparated("/proc/\(pid)/cmdline")
        // Detect a process that an in-place upgrade started. Its arguments work only while its predecessor runs, so it
        // must be restarted with `gwnode run` instead.
        let hasTakenOver = argv.count == 3 && argv[1] == UpgradeSuccessorProcess.command
        if hasTakenOver { argv[1...] = ["run", "--config", argv[2]] }
        guard let program = Self.readLink("/proc/\(pid)/exe"), let directory = Self.readLink("/proc/\(pid)/cwd") else {
            throw UnusableProcessError(reason: "belongs to another user")
        }
        let environment = Self.readNullSeparated("/proc/\(pid)/environ")
        // systemd sets SYSTEMD_EXEC_PID to the main process's pid (systemd.exec(5)). Comparing the pid rules out a
        // value inherited from another service.
        isManagedBySystemd = environment.contains {
            $0 == "SYSTEMD_EXEC_PID=\(pid)" || (hasTakenOver && $0.hasPrefix("SYSTEMD_EXEC_PID="))
        }
        // A service has a mount namespace for its sandbox. That matters only if the drill must restart the process.
        for namespace in isManagedBySystemd ? ["net"] : ["net", "mnt"]
        where Self.readLink("/proc/\(pid)/ns/\(namespace)") != Self.readLink("/proc/self/ns/\(namespace)") {
            throw UnusableProcessError(reason: "runs in its own container or network namespace; run the drill there")
        }
        guard let file = Self.nodeFile(argv.dropFirst()),
            let bytes = try? CommandLineFileIO.readConfiguration(
                Self.absolute(file, in: directory), in: { Self.variable($0, in: environment) }),
            let configuration = try? NodeConfiguration.read(bytes, file: Self.absolute(file, in: directory)),
            configuration.cluster == cluster, configuration.node.id.number == node.id
        else { throw UnusableProcessError(reason: "does not run on this machine") }
        id = node.id
        self.pid = pid
        self.program = program
        self.directory = directory
        arguments = Array(argv.dropFirst())
        self.environment = environment
        let owner = Self.owner(of: pid)
        if owner != geteuid(), !isManagedBySystemd || geteuid() != 0 {
            throw UnusableProcessError(reason: "belongs to another user, and only a systemd service could be restarted")
        }
    }

    /// Sends a signal unless the process has exited, so that a process that reuses the pid is never hit.
    func signal(_ number: Int32) {
        if !hasExited(by: .zero) { _ = Glibc.kill(pid, number) }
    }

    func kill() {
        // Open the process's standard output before killing it, so that the restarted process can inherit it. It may be
        // a pipe or a terminal, which cannot be reopened by name later.
        let raw = open("/proc/\(pid)/fd/1", O_WRONLY | O_APPEND | O_CLOEXEC)
        if raw >= 0 { output = FileDescriptor(owning: raw) }
        signal(SIGKILL)
    }

    /// Waits for the killed process to exit, then restarts it with the same arguments, environment and directory.
    /// Returns nil if systemd restarts it.
    func restart() throws(SystemError) -> ChildProcess? {
        if isManagedBySystemd { return nil }
        _ = hasExited(by: .now() + Self.exitTimeout)
        if output == nil { output = FileDescriptor(owning: open("/dev/null", O_WRONLY | O_CLOEXEC)) }
        return try ChildProcess(program, arguments, output: output?.raw, environment: environment, directory: directory)
    }

    private func hasExited(by deadline: Instant) -> Bool { !Poll.wait(for: pidfd.raw, until: deadline).isEmpty }

    private static func nodeFile(_ arguments: ArraySlice<String>) -> String? {
        ((try? CommandList.parse(Array(arguments))) as? RunCommand)?.configPath
    }

    private static func readLink(_ path: String) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        guard readlink(path, &buffer, Int(PATH_MAX)) > 0 else { return nil }
        let target = buffer.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        // If the binary has been replaced on disk, restart the new version, as systemd would.
        return target.hasSuffix(" (deleted)") ? String(target.dropLast(" (deleted)".count)) : target
    }

    private static func readNullSeparated(_ path: String) -> [String] {
        let bytes = (try? readFile(path, limit: 1 << 20)) ?? []
        return bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
    }

    private static func variable(_ name: String, in environment: [String]) -> String? {
        environment.first { $0.hasPrefix("\(name)=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    private static func owner(of pid: pid_t) -> uid_t? {
        var attributes = stat()
        return stat("/proc/\(pid)", &attributes) == 0 ? attributes.st_uid : nil
    }

    private static func absolute(_ path: String, in directory: String) -> String {
        path.hasPrefix("/") ? path : "\(directory)/\(path)"
    }
}
