import Admin
import Control
import Glibc
import Model
import Posix
import Synchronization
import VirtualIP

/// Runs the node file's `addressHook` on a thread of its own, one call at a time, so that it cannot delay a move.
///
/// The thread locks a file with the last calls, so that the new process of an upgrade continues where the old one ends.
final class AddressHookRunner: Sendable {
    private static let subject = "address hook"
    private static let pollInterval = Nanoseconds.milliseconds(5)
    /// The time between two looks at the held addresses, and between two attempts to save the history.
    private static let checkInterval: Nanoseconds = .milliseconds(500)

    private let hook: NodeConfiguration.Hook
    private let report: LocalNodeVitals
    private let historyPath: String
    private let schedule = Lock(AddressHookSchedule())
    private let wake: WakeEvent
    /// The time after which no further call starts.
    private let stopDeadline = Lock<Instant?>(nil)
    private let thread = Lock<Posix.Thread?>(nil)

    /// Returns nil if the node has no hook.
    init?(_ node: NodeConfiguration, _ report: LocalNodeVitals) throws(SystemError) {
        guard let hook = node.addressHook else { return nil }
        self.hook = hook
        self.report = report
        historyPath = node.dataDirectory + "/address-hook"
        wake = try WakeEvent()
    }

    /// The new process of an upgrade calls this once it knows which addresses it holds.
    func start(isUpgrade: Bool) {
        do throws(SystemError) {
            let started = try Posix.Thread(name: "address-hook", stackBytes: 512 << 10) { [self] in
                FileDeadline.enforce { run(isUpgrade: isUpgrade) }
            }
            thread.withLock { $0 = started }
        } catch { recordProblem("the address hook cannot run: \(error)") }
    }

    func configure(_ addresses: [IPAddress]) {
        schedule.withLock { $0.configured = addresses }
        wake.signal()
    }

    func setHeld(_ addresses: [IPAddress]) {
        if schedule.withLock({ exchange(&$0.held, with: addresses) != addresses }) { wake.signal() }
    }

    /// Leaves all calls but a running one to the next process of an upgrade.
    func suspend() {
        stopDeadline.withLock { $0 = .zero }
        wake.signal()
    }

    /// Reports that all addresses are released, unless the runner is suspended, and waits for the calls.
    func finish() {
        let isSuspended = stopDeadline.withLock { $0 != nil }
        if !isSuspended {
            setHeld([])
            stopDeadline.withLock { $0 = .now() + hook.timeout }
            wake.signal()
        }
        thread.withLock { $0.take() }?.join()
        let skipped = schedule.withLock { $0.due.map(\.address.description) }
        if isSuspended || skipped.isEmpty { return }
        _ = fail(
            "released \(skipped.joined(separator: ", "))",
            because: "the calls of a stop have taken longer than its timeout")
    }

    private func run(isUpgrade: Bool) {
        let opened = try? FileDeadline.run(on: historyPath, blocking: .file) { [historyPath] in
            open(historyPath, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        }
        let file = opened ?? -1
        defer { if file >= 0 { close(file) } }
        // Without the file, a reload merely repeats calls.
        _ = retryingOnInterrupt { flock(file, LOCK_EX) }
        let history = isUpgrade ? (try? readFile(historyPath, limit: 1 << 20)) ?? [] : []
        schedule.withLock { $0.history = String(decoding: history, as: UTF8.self) }
        var failures: [IPAddress: String] = [:]
        var savedHistory: String?
        var awaitingProgram: Set<IPAddress> = []
        while true {
            wake.clear()
            observeAddresses()
            if !awaitingProgram.isEmpty, isInstalled {
                for address in awaitingProgram { schedule.withLock { $0.repeatCall(for: address) } }
                awaitingProgram = []
            }
            let (current, deadline) = (schedule.withLock { $0 }, stopDeadline.withLock { $0 })
            if current.history != savedHistory { savedHistory = save(current.history) ? current.history : nil }
            failures = failures.filter { current.configured.contains($0.key) }
            if let summary = failures.values.min() {
                recordProblem(summary)
            } else {
                report.resolveProblem(Self.subject)
            }
            if Instant.now() < deadline ?? .distantFuture, let call = current.due.first {
                failures[call.address] = perform(call)
                if failures[call.address] != nil, !isInstalled { awaitingProgram.insert(call.address) }
                schedule.withLock { $0.record(call) }
            } else if deadline == nil {
                let isIdle = savedHistory != nil && current.held.isEmpty && awaitingProgram.isEmpty
                Poll.wait(for: wake.raw, until: isIdle ? .distantFuture : .now() + Self.checkInterval)
            } else {
                return
            }
        }
    }

    private var isInstalled: Bool { (try? requireExecutable(hook.path)) != nil }

    /// Asks the kernel, because a guard's renewal can add a removed address again without noticing.
    private func observeAddresses() {
        guard var netlink = try? NetlinkSocket(), let present = try? netlink.addresses() else { return }
        schedule.withLock { $0.observe(present) }
    }

    /// Writes in place, because a new file would not be locked.
    private func save(_ history: String) -> Bool {
        let written = try? FileDeadline.run(on: historyPath, blocking: .file) { [historyPath] in
            let file = open(historyPath, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
            defer { if file >= 0 { close(file) } }
            return write(file, history, history.utf8.count)
        }
        return written == history.utf8.count
    }

    private func recordProblem(_ summary: String) {
        report.recordProblem(
            Self.subject, .degraded, summary: summary,
            effect: "what depends on the hook may not have followed the address; it runs again at the next move",
            command: "journalctl -u gwnode -g 'address hook'")
    }

    /// Returns a description of the failure, if there is one.
    private func perform(_ call: AddressHookSchedule.Call) -> String? {
        var outcome: HookOutcome?
        let arguments = call.arguments.joined(separator: " ")
        do throws(SystemError) {
            let process = try HookProcess(hook.path, call.arguments, until: .now() + hook.timeout)
            sleep(until: .distantFuture, checkingEvery: Self.pollInterval) {
                outcome = outcome ?? process.poll(at: .now())
                return outcome != nil
            }
        } catch { return fail(arguments, because: "\(error)") }
        for line in outcome?.output ?? [] { Log.info("vip: address hook output: \(line)") }
        guard outcome?.hasSucceeded == true else { return fail(arguments, because: outcome?.text ?? "") }
        Log.info("vip: the address hook has run for \(arguments)", [.event("address-hook-ended")])
        return nil
    }

    private func fail(_ arguments: String, because reason: String) -> String {
        let summary = "the address hook has failed for \(arguments): \(reason)"
        Log.error("vip: \(summary)", [.event("address-hook-failed"), .reason(reason)])
        return summary
    }
}
