import Glibc
import Model
import Posix

/// The programs of the health checks in flight, by probe number. Confined to the prober thread, which never waits for one.
final class HealthCheckPrograms {
    private struct Run {
        let captured: OutputCapturingProcess
        let handle: ProcessHandle
        let killer: ProcessGroupKiller
    }

    private static let maxOutputBytes = 4096
    /// A killed program stays until it has ended, which a hung file system can prevent.
    private static let maxRuns = HealthProbeScheduler.maximumPrograms * 2
    /// These are meant for gwnode's own processes.
    private static let removedVariables = [
        "GWNODE_CERTIFICATES_COMPARED_BY", "GWNODE_CRASH_FILE", "GWNODE_CUTOFFS_AWAITED_BY", "GWNODE_LEVEL_RAISED_BY",
        "GWNODE_LOG_FORMAT",
        "GWNODE_TLS_CONNECTIONS_OFFERED_BY", "NOTIFY_SOCKET",
    ]

    private var runs: [UInt64: Run] = [:]

    /// Returns a result if the program cannot start. Otherwise, `poller` reports its number when `advance` is due.
    func start(_ number: UInt64, _ name: String, _ target: HealthProbeTarget, on poller: borrowing Poller)
        -> HealthProbeResult?
    {
        guard let path = target.program else { return .unusableProgram("the node file's checks lack \(name)") }
        guard runs.count < Self.maxRuns else { return .inconclusive(EAGAIN) }
        let arguments: [String] =
            switch target.address {
            case .tcp(let address): ["\(address.ip)", "\(address.port)"]
            case .unix(let socket): [socket.path, "0"]
            }
        let captured: OutputCapturingProcess
        do throws(SystemError) {
            captured = try OutputCapturingProcess(
                path, arguments, environment: Self.removedVariables, keeping: Self.maxOutputBytes)
        } catch {
            let lacksResources = [EAGAIN, ENOMEM, EMFILE, ENFILE].contains(error.code)
            return lacksResources || error.isUnresponsive
                ? .inconclusive(error.code) : .unusableProgram(HealthProbeResult.firstLine(of: "\(error)".utf8))
        }
        do throws(SystemError) {
            let killer = try ProcessGroupKiller(group: captured.process.pid)
            guard let handle = ProcessHandle(pid: captured.process.pid) else { throw SystemError("pidfd_open") }
            try poller.add(captured.descriptor, .read, token: number)
            try poller.add(handle.raw, .read, token: number)
            runs[number] = Run(captured: captured, handle: handle, killer: killer)
            return nil
        } catch {
            captured.process.signalGroup(SIGKILL)
            _ = captured.process.wait()
            return .inconclusive(error.code)
        }
    }

    /// Reads the program's output, and returns the result once it has ended.
    func advance(_ number: UInt64) -> HealthProbeResult? {
        guard let run = runs[number] else { return nil }
        let hasEnded = run.handle.waitForExit(until: .zero)
        run.captured.read()
        guard hasEnded else { return nil }
        // Its background children would otherwise pile up, one for each check.
        kill(number)
        runs[number] = nil
        let lastLine = run.captured.output.split(separator: UInt8(ascii: "\n")).last ?? []
        return .programEnded(run.captured.process.wait(), output: HealthProbeResult.firstLine(of: lastLine))
    }

    func kill(_ number: UInt64) { runs[number]?.captured.process.signalGroup(SIGKILL) }

    func killAll() { for number in runs.keys { kill(number) } }
}
