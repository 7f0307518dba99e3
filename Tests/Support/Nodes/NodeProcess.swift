import Glibc
import Posix
import Testing
import Waiting

/// A real node. The test fails if its gateway or guard exits without an order through this type.
package final class NodeProcess {
    private let child: ChildProcess
    private let logPath: String
    /// Earlier processes of the node have written the log up to here.
    private let logStart: Int
    private var orderedExits: [ChildProcess.Termination] = []
    private var orderedGuardExits = 0

    package init(_ program: String, _ arguments: [String], log path: String) throws {
        let log = FileDescriptor(owning: open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644))
        logPath = path
        logStart = lseek(log.raw, 0, SEEK_END)
        child = try ChildProcess(program, arguments, output: log.raw)
    }

    package var pid: pid_t { child.pid }

    package func poll() -> ChildProcess.Termination? { child.poll() }

    package func signal(_ number: Int32) {
        if number == SIGKILL || number == SIGTERM {
            if orderedExits.isEmpty { expectRunning() }
            // A node that is still starting does not handle SIGTERM yet.
            orderedExits += [.killed(signal: number), .exited(status: 0)]
        }
        child.signal(number)
    }

    /// Call this before killing the guard, or pausing it so long that the gateway replaces it.
    package func orderGuardExit() { orderedGuardExits += 1 }

    /// Call this before removing the node from its cluster. It exits if it hears of that.
    package func orderRemoval() {
        expectRunning()
        orderedExits.append(.exited(status: 4))
    }

    /// Waits for the exit that `signal` has ordered.
    package func wait() {
        let termination = child.wait()
        #expect(orderedExits.contains(termination), "the gateway ended with \(termination)\n\(tail)")
        expectNoLostProcess()
    }

    /// Waits for an exit that the test has caused in another way, and that it must check. Returns nil on timeout.
    package func waitForOwnExit() -> ChildProcess.Termination? {
        guard let termination = eventually({ child.poll() }) else { return nil }
        orderedExits.append(termination)
        expectNoLostProcess()
        return termination
    }

    package func end(with number: Int32 = SIGKILL) {
        signal(number)
        wait()
    }

    private func expectRunning() {
        guard let termination = child.poll() else { return }
        // An upgrade or a drill replaces the process with one that writes to the same log.
        let hasSuccessor = lines.contains { line in
            guard line.contains(" of cluster "), let started = line.firstMatch(of: /, pid (\d+)$/) else { return false }
            return pid_t(started.1).flatMap(ProcessHandle.init(pid:))?.waitForExit(until: .zero) == false
        }
        #expect(hasSuccessor, "the gateway ended unasked with \(termination)\n\(tail)")
    }

    private func expectNoLostProcess() {
        let lines = lines
        let crashes = lines.filter { $0.contains("crash: the ") }
        #expect(crashes.isEmpty, "a process crashed\n\(tail)")
        let guardExits = lines.filter { $0.contains("the guard process ended with") }
        #expect(guardExits.count <= orderedGuardExits, "the guard ended unasked: \(guardExits)\n\(tail)")
    }

    private var lines: [String] {
        let bytes = (try? readFile(logPath, limit: .max)) ?? []
        return bytes.dropFirst(logStart).split(separator: UInt8(ascii: "\n")).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    private var tail: String { lines.suffix(30).joined(separator: "\n") }
}
