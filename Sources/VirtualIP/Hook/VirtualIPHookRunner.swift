import CLinux
import Glibc
import Posix
import Synchronization

/// Runs the operator's hook command on a dedicated thread. Calls for different addresses run concurrently, with at most
/// one per address.
final class VirtualIPHookRunner: Sendable {
    struct Completion: Sendable {
        var call: VirtualIPHookCall
        var outcome: VirtualIPHookOutcome
        var lastOutputLine: String
        var duration: Nanoseconds
    }

    private enum Request {
        case start(VirtualIPHookCall)
        case kill(IPAddress)
        case stop
    }

    private final class RunningHook {
        let call: VirtualIPHookCall
        let captured: OutputCapturingProcess
        let startedAt = Instant.now()
        /// The process's pidfd, which becomes readable when the process exits.
        let pidfd: FileDescriptor

        init(_ call: VirtualIPHookCall, _ captured: OutputCapturingProcess, pidfd: consuming FileDescriptor) {
            self.call = call
            self.captured = captured
            self.pidfd = pidfd
        }

        var process: ChildProcess { captured.process }
    }

    private enum Limit {
        /// How much of the end of a command's output is retained. Earlier output is read and discarded.
        static let maxOutputBytes = 4096
        static let maxLineBytes = 256
        static let maxRequests = 1024
    }

    private let command: String
    private let environment: [String]
    private let onCompletion: @Sendable () -> Void
    private let requests: Mailbox<Request>
    private let completions = Lock<[Completion]>([])
    private let thread = Lock<Posix.Thread?>(nil)

    /// Starts the runner's thread, on which `onCompletion` is called whenever `takeCompletions` has a new result.
    init(command: String, environment: [String], onCompletion: @escaping @Sendable () -> Void) throws(SystemError) {
        self.command = command
        self.environment = environment
        self.onCompletion = onCompletion
        requests = try Mailbox(capacity: Limit.maxRequests)
        let started = try Posix.Thread(name: "hooks", stackBytes: 256 << 10) { [self] in serve() }
        thread.withLock { $0 = started }
    }

    func start(_ call: VirtualIPHookCall) { post(.start(call)) }

    func kill(_ address: IPAddress) { post(.kill(address)) }

    func takeCompletions() -> [Completion] {
        completions.withLock { completions in
            defer { completions = [] }
            return completions
        }
    }

    /// Kills all running hook calls and joins the thread.
    func stop() {
        post(.stop)
        thread.withLock { $0.take() }?.join()
    }

    /// Asks the hook thread to start or kill a command. The mailbox cannot overflow, because each virtual address has
    /// at most one start and one kill pending.
    private func post(_ request: Request) {
        let isQueued = requests.post(request)
        precondition(isQueued, "calls of hooks are bounded by the number of addresses")
    }

    private func serve() {
        var runs: [RunningHook] = []
        var isStopping = false
        while !isStopping || !runs.isEmpty {
            let ready = Poll.wait(
                forInput: [requests.descriptor] + runs.flatMap { [$0.pidfd.raw, $0.captured.descriptor] })
            for (index, run) in runs.enumerated() where !ready[2 + 2 * index].isEmpty {
                run.captured.read()
            }
            var finished: Set<ObjectIdentifier> = []
            for (index, run) in runs.enumerated() where !ready[1 + 2 * index].isEmpty {
                finish(run)
                finished.insert(ObjectIdentifier(run))
            }
            runs.removeAll { finished.contains(ObjectIdentifier($0)) }
            for request in requests.drain() {
                switch request {
                case .start(let call): if let run = launch(call) { runs.append(run) }
                case .kill(let address):
                    for run in runs where run.call.address == address { run.process.signalGroup(SIGKILL) }
                case .stop:
                    isStopping = true
                    for run in runs { run.process.signalGroup(SIGKILL) }
                }
            }
        }
    }

    private func launch(_ call: VirtualIPHookCall) -> RunningHook? {
        do throws(SystemError) {
            let captured = try OutputCapturingProcess(
                command, call.arguments, environment: environment, keeping: Limit.maxOutputBytes)
            let pidfd = clinux_pidfd_open(captured.process.pid)
            guard pidfd >= 0 else {
                let error = SystemError("pidfd_open")
                captured.process.signalGroup(SIGKILL)
                _ = captured.process.wait()
                throw error
            }
            return RunningHook(call, captured, pidfd: FileDescriptor(owning: pidfd))
        } catch {
            complete(Completion(call: call, outcome: .notStarted, lastOutputLine: "\(error)", duration: .zero))
            return nil
        }
    }

    private func finish(_ run: RunningHook) {
        run.captured.read()
        // Kill any background children of the hook command, so that they cannot change the virtual address later. The
        // process group ID cannot be reused before `wait`.
        run.process.signalGroup(SIGKILL)
        let outcome: VirtualIPHookOutcome =
            switch run.process.wait() {
            case .exited(let status): .exited(status: status)
            case .killed, .unknown: .killed
            }
        let line =
            run.captured.output.split(separator: UInt8(ascii: "\n")).last.map { Array($0.suffix(Limit.maxLineBytes)) }
            ?? []
        let printable = String(decoding: line.map { 0x20...0x7e ~= $0 ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
        complete(
            Completion(
                call: run.call, outcome: outcome, lastOutputLine: printable, duration: Instant.now() - run.startedAt))
    }

    private func complete(_ completion: Completion) {
        completions.withLock { $0.append(completion) }
        onCompletion()
    }
}
