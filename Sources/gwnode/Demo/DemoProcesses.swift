import Gateway
import Glibc
import Posix

/// Starts, supervises and stops the demo's three nodes and three sample backends.
struct DemoProcesses {
    private struct SupervisedProcess {
        let title: String
        let arguments: [String]
        let log: String
        var process: ChildProcess
        var hasEnded = false
        /// The time since which the process has been down. Nil while it runs, and also after its node was removed from
        /// the cluster, so that it is not restarted.
        var absentSince: Instant?
    }

    /// The delay before a killed process is restarted. It is long enough for the user to watch the failover.
    static let pause = Nanoseconds.seconds(5)
    private static let lookPause = Nanoseconds.seconds(1)

    let layout: DemoLayout
    private let binary: String
    private var members: [SupervisedProcess] = []
    private var nextLook = Instant.zero

    init(layout: DemoLayout, binary: String) {
        self.layout = layout
        self.binary = binary
    }

    mutating func startAll() throws(DemoError) {
        for number in 1...DemoLayout.backendCount {
            try start("b\(number)", backendArguments(number), logs: "\(layout.directory)/b\(number).log")
        }
        for node in 1...DemoLayout.nodeCount {
            try start("gw\(node)", nodeArguments(node), logs: layout.log(node))
        }
    }

    func nodeArguments(_ node: Int) -> [String] { ["run", "--config", layout.configuration(node)] }

    func backendArguments(_ number: Int) -> [String] {
        ["demo-backend", "--listen", layout.backend(number).description, "--name", "b\(number)"]
    }

    /// The shell command that runs this binary: `gwnode` if PATH resolves to it, and otherwise the quoted full path.
    var program: String {
        let name = "gwnode"
        let folders = (environmentVariable("PATH") ?? "").split(separator: ":")
        guard let folder = folders.first(where: { access("\($0)/\(name)", X_OK) == 0 }),
            let target = realpath("\(folder)/\(name)", nil)
        else { return shellQuoted(binary) }
        defer { free(target) }
        return String(cString: target) == binary ? name : shellQuoted(binary)
    }

    func pid(_ title: String) -> pid_t? { members.first { $0.title == title }?.process.pid }

    /// Reaps the child processes that have exited since the last call, and returns one message for each.
    mutating func ended() -> [String] {
        var lines: [String] = []
        for index in members.indices where !members[index].hasEnded {
            guard let end = members[index].process.poll() else { continue }
            members[index].hasEnded = true
            if end != .exited(status: ExitCode.removed.rawValue) { members[index].absentSince = .now() }
            lines.append("process ended: \(members[index].title) (pid \(members[index].process.pid)), \(end)")
        }
        return lines
    }

    /// Restarts the processes that have been down for `restartDelay`, unless someone else has restarted them. Returns
    /// one message for each attempt.
    mutating func startMissing(at now: Instant) -> [String] {
        guard now >= nextLook, members.contains(where: { $0.absentSince != nil }) else { return [] }
        nextLook = now + Self.lookPause
        let commands = startedByOthers().map { Array(commandLine(of: $0).dropFirst()) }
        var lines: [String] = []
        for index in members.indices {
            guard let since = members[index].absentSince else { continue }
            if commands.contains(members[index].arguments) {
                members[index].absentSince = now
            } else if now - since >= Self.pause {
                let (title, member) = (members[index].title, members[index])
                do throws(DemoError) {
                    members[index] = try made(title, member.arguments, log: member.log)
                    lines.append("restarted: \(title) (pid \(members[index].process.pid))")
                } catch {
                    members[index].absentSince = now
                    lines.append("cannot restart \(title): \(error)")
                }
            }
        }
        return lines
    }

    /// Terminates all demo processes, including those that the user or a drill has restarted.
    mutating func stopAll() {
        let restarted = startedByOthers()
        for member in members { member.process.signal(SIGTERM) }
        for pid in restarted { kill(pid, SIGTERM) }
        let deadline = Instant.now() + .seconds(5)
        while Instant.now() < deadline {
            _ = ended()
            if members.allSatisfy(\.hasEnded) { break }
            poll(nil, 0, 10)
        }
        for member in members where !member.hasEnded {
            member.process.signal(SIGKILL)
            _ = member.process.wait()
        }
    }

    private mutating func start(_ title: String, _ arguments: [String], logs path: String) throws(DemoError) {
        members.append(try made(title, arguments, log: path))
    }

    private func made(_ title: String, _ arguments: [String], log path: String) throws(DemoError) -> SupervisedProcess {
        let raw = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard raw >= 0 else { throw DemoError("\(SystemError("open", path))") }
        let output = FileDescriptor(owning: raw)
        do throws(SystemError) {
            return SupervisedProcess(
                title: title, arguments: arguments, log: path,
                process: try ChildProcess(binary, arguments, output: output.raw))
        } catch {
            throw DemoError("\(error)")
        }
    }

    /// Returns the demo processes that were restarted by the user or by a drill, and so are not children of this
    /// process.
    private func startedByOthers() -> [pid_t] {
        let commands =
            (1...DemoLayout.nodeCount).map(nodeArguments) + (1...DemoLayout.backendCount).map(backendArguments)
        let own = Set(members.map(\.process.pid))
        return runningProcesses().filter { pid in
            !own.contains(pid) && commands.contains(Array(commandLine(of: pid).dropFirst()))
        }
    }
}

private func shellQuoted(_ word: String) -> String {
    let plain = word.utf8.allSatisfy { byte in
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: "/.-_:=,+".utf8.contains(byte)
        }
    }
    if plain && !word.isEmpty { return word }
    return "'" + word.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''") + "'"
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
