import Glibc
import Posix

/// One execution of the operator's scaling hook, with a deadline and a limit on the captured output.
final class ScalingHookProcess {
    private static let maxOutputBytes = 4096

    let deadline: Instant
    private let captured: OutputCapturingProcess
    private var hasTimedOut = false

    init(_ path: String, _ arguments: [String], until deadline: Instant) throws(SystemError) {
        captured = try OutputCapturingProcess(path, arguments, keeping: Self.maxOutputBytes)
        self.deadline = deadline
    }

    /// Kills the hook's process group. Call it only while `poll` has not returned an outcome.
    func kill() {
        captured.process.signalGroup(SIGKILL)
        _ = captured.process.wait()
    }

    /// Returns the scaling hook's outcome, or nil while it is running. After the deadline, the hook's entire process
    /// group is killed.
    func poll(at now: Instant) -> ScalingHookOutcome? {
        captured.read()
        guard let termination = captured.process.poll() else {
            if now >= deadline, !hasTimedOut {
                hasTimedOut = true
                captured.process.signalGroup(SIGKILL)
            }
            return nil
        }
        captured.read()
        let lines = String(decoding: captured.output, as: UTF8.self).split(separator: "\n").map(String.init)
        if hasTimedOut {
            return ScalingHookOutcome(hasSucceeded: false, text: "killed after its timeout", output: lines)
        }
        return ScalingHookOutcome(
            hasSucceeded: termination == .exited(status: 0),
            text: termination == .exited(status: 0) ? "done" : "\(termination)", output: lines)
    }
}

struct ScalingHookOutcome {
    let hasSucceeded: Bool
    let text: String
    let output: [String]
}
