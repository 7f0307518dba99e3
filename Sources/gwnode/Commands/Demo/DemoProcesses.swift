import Glibc
import Node
import Posix

/// Starts, supervises and stops the demo's three nodes and three sample backends.
struct DemoProcesses {
    private struct SupervisedProcess {
        let title: String
        let arguments: [String]
        let log: String
        var process: ChildProcess
        var hasExited = false
        /// The time since which the process has been down. Nil while it runs, and also after its node was removed from
        /// the cluster, so that it is not restarted.
        var exitedAt: Instant?
    }

    /// The delay before a killed process is restarted. It is long enough for the user to watch the failover.
    static let restartDelay = Nanoseconds.seconds(5)
    private static let scanInterval = Nanoseconds.seconds(1)

    let layout: DemoPortsAndPaths
    private let binary: String
    private var children: [SupervisedProcess] = []
    private var nextScan = Instant.zero

    init(layout: DemoPortsAndPaths, binary: String) {
        self.layout = layout
        self.binary = binary
    }

    mutating func startAll() throws(DemoError) {
        for number in 1...DemoPortsAndPaths.backendCount {
            try start("b\(number)", backendArguments(number), logs: "\(layout.directory)/b\(number).log")
        }
        for node in 1...DemoPortsAndPaths.nodeCount {
            try start("gw\(node)", nodeArguments(node), logs: layout.log(node))
        }
    }

    func nodeArguments(_ node: Int) -> [String] { ["run", "--config", layout.configuration(node)] }

    func backendArguments(_ number: Int) -> [String] {
        ["demo-backend", "--listen", layout.backend(number).description, "--name", "b\(number)"]
    }

    /// The shell command that runs this binary: `gwnode` if PATH resolves to it, and otherwise the quoted full path.
    var shellCommand: String {
        let name = "gwnode"
        let directories = (environmentVariable("PATH") ?? "").split(separator: ":")
        guard let directory = directories.first(where: { access("\($0)/\(name)", X_OK) == 0 }),
            let target = realpath("\(directory)/\(name)", nil)
        else { return shellQuoted(binary) }
        defer { free(target) }
        return String(cString: target) == binary ? name : shellQuoted(binary)
    }

    func pid(_ title: String) -> pid_t? { children.first { $0.title == title }?.process.pid }

    /// Reaps the child processes that have exited since the last call, and returns one message for each.
    mutating func reapExited() -> [String] {
        var lines: [String] = []
        for index in children.indices where !children[index].hasExited {
            guard let termination = children[index].process.poll() else { continue }
            children[index].hasExited = true
            if termination != .exited(status: ExitCode.removed.rawValue) { children[index].exitedAt = .now() }
            lines.append("process ended: \(children[index].title) (pid \(children[index].process.pid)), \(termination)")
        }
        return lines
    }

    /// Restarts the processes that have been down for `restartDelay`, unless someone else has restarted them. Returns
    /// one message for each attempt.
    mutating func restartExited(at now: Instant) -> [String] {
        guard now >= nextScan, children.contains(where: { $0.exitedAt != nil }) else { return [] }
        nextScan = now + Self.scanInterval
        let commands = externallyStartedPIDs().map { Array(commandLine(of: $0).dropFirst()) }
        var lines: [String] = []
        for index in children.indices {
            guard let since = children[index].exitedAt else { continue }
            if commands.contains(children[index].arguments) {
                children[index].exitedAt = now
            } else if now - since >= Self.restartDelay {
                let (title, child) = (children[index].title, children[index])
                do throws(DemoError) {
                    children[index] = try spawn(title, child.arguments, log: child.log)
                    lines.append("restarted: \(title) (pid \(children[index].process.pid))")
                } catch {
                    children[index].exitedAt = now
                    lines.append("cannot restart \(title): \(error)")
                }
            }
        }
        return lines
    }

    /// Terminates all demo processes, including those that the user or a drill has restarted.
    mutating func stopAll() {
        let restarted = externallyStartedPIDs()
        for child in children { child.process.signal(SIGTERM) }
        for pid in restarted { kill(pid, SIGTERM) }
        sleep(until: .now() + .seconds(5), checkingEvery: .milliseconds(10)) {
            _ = reapExited()
            // A process that has ended has no command line, even before its parent reaps it.
            return children.allSatisfy(\.hasExited) && restarted.allSatisfy { commandLine(of: $0).isEmpty }
        }
        for child in children where !child.hasExited {
            child.process.signal(SIGKILL)
            _ = child.process.wait()
        }
    }

    private mutating func start(_ title: String, _ arguments: [String], logs path: String) throws(DemoError) {
        children.append(try spawn(title, arguments, log: path))
    }

    private func spawn(_ title: String, _ arguments: [String], log path: String) throws(DemoError) -> SupervisedProcess
    {
        let raw = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard raw >= 0 else { throw DemoError("\(SystemError("open", path))") }
        let output = FileDescriptor(owning: raw)
        do throws(SystemError) {
            return SupervisedProcess(
                title: title, arguments: arguments, log: path,
                process: try ChildProcess(
                    binary, arguments, output: output.raw, environment: [DemoEnvironment.assignment]))
        } catch {
            throw DemoError("\(error)")
        }
    }

    /// Returns the demo processes that were restarted by the user or by a drill, and so are not children of this
    /// process.
    private func externallyStartedPIDs() -> [pid_t] {
        let commands =
            (1...DemoPortsAndPaths.nodeCount).map(nodeArguments)
            + (1...DemoPortsAndPaths.backendCount).map(backendArguments)
        let childPIDs = Set(children.map(\.process.pid))
        return runningProcesses().filter { pid in
            !childPIDs.contains(pid) && commands.contains(Array(commandLine(of: pid).dropFirst()))
        }
    }
}

private func commandLine(of pid: pid_t) -> [String] {
    let raw = open("/proc/\(pid)/cmdline", O_RDONLY | O_CLOEXEC)
    guard raw >= 0 else { return [] }
    let file = FileDescriptor(owning: raw)
    var bytes = [UInt8](repeating: 0, count: 8192)
    let count = max(0, read(file.raw, &bytes, bytes.count))
    return bytes[..<count].split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
}

private func runningProcesses() -> [pid_t] {
    guard let directory = opendir("/proc") else { return [] }
    defer { closedir(directory) }
    var pids: [pid_t] = []
    while let entry = readdir(directory) {
        let name = withUnsafeBytes(of: entry.pointee.d_name) {
            String(cString: $0.bindMemory(to: CChar.self).baseAddress!)
        }
        if let pid = pid_t(name) { pids.append(pid) }
    }
    return pids
}
