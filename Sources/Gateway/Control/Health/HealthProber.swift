import Glibc
import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Runs the health checks of all backends on a dedicated thread, using non-blocking I/O.
package final class HealthProber: Sendable {
    private let mailbox: ProberMailbox
    private let thread: Thread

    /// Starts the prober thread. `seed` randomizes the timing of the first probes. `observe` is called on the prober
    /// thread for every result, once for each backend that shares the probe.
    package init(
        seed: UInt64, observe: @escaping @Sendable (HealthObservation) -> Void
    ) throws(SystemError) {
        mailbox = try ProberMailbox()
        // The loop is created here so that its errors reach the caller. Only the new thread uses it afterwards.
        nonisolated(unsafe) let loop = try ProberEventLoop(mailbox: mailbox, seed: seed, observe: observe)
        thread = try Thread(name: "health") { loop.run() }
    }

    /// Replaces all probe targets. Unchanged targets keep their verdict. This method can be called from any thread.
    package func setTargets(_ targets: [ProbeTarget]) { mailbox.post { $0.targets = targets } }

    /// Stops the prober thread and waits for it to exit. Call this at most once.
    package func stop() {
        mailbox.post { $0.isStopped = true }
        thread.join()
    }
}

/// The mailbox of the prober thread. A new list of targets replaces one that has not been read yet.
private final class ProberMailbox: Sendable {
    struct Content {
        var targets: [ProbeTarget]?
        var isStopped = false
    }

    private let content = Lock(Content())
    private let wake: WakeEvent

    init() throws(SystemError) { wake = try WakeEvent() }

    var descriptor: Int32 { wake.raw }

    func post(_ change: (inout Content) -> Void) {
        content.withLock { change(&$0) }
        wake.signal()
    }

    func drain() -> Content {
        wake.clear()
        return content.withLock { content in
            let taken = content
            content.targets = nil
            return taken
        }
    }
}

/// The event loop of the prober thread, which owns the poller, the timer, the schedule and the probes in flight.
private final class ProberEventLoop {
    private static let mailboxToken: UInt64 = 0
    private static let timerToken = UInt64.max

    private let mailbox: ProberMailbox
    private let observe: @Sendable (HealthObservation) -> Void
    private let poller: Poller
    private let timer: TimerDescriptor
    private let fields = FieldTable()
    private var schedule: ProbeSchedule
    /// The probes in flight, indexed by probe number, which is also the poller token.
    private var probes: [UInt64: RunningProbe] = [:]
    private var nextWarningTime = Instant.zero

    /// Boxes a noncopyable `Probe` so that it can be stored in a dictionary.
    private final class RunningProbe {
        var probe: Probe
        init(_ probe: consuming Probe) { self.probe = probe }
    }

    init(
        mailbox: ProberMailbox, seed: UInt64, observe: @escaping @Sendable (HealthObservation) -> Void
    ) throws(SystemError) {
        self.mailbox = mailbox
        self.observe = observe
        schedule = ProbeSchedule(seed: seed)
        poller = try Poller()
        timer = try TimerDescriptor()
        try poller.add(mailbox.descriptor, .read, token: ProberEventLoop.mailboxToken)
        try poller.add(timer.raw, .read, token: ProberEventLoop.timerToken)
    }

    func run() {
        while true {
            timer.arm(at: schedule.nextDeadline)
            guard let count = wait() else { return }
            for index in 0..<count {
                switch poller.event(index).token {
                case ProberEventLoop.mailboxToken:
                    let content = mailbox.drain()
                    if content.isStopped { return }
                    if let targets = content.targets {
                        perform(schedule.replaceTargets(targets, at: .now()))
                    }
                case ProberEventLoop.timerToken: timer.clear()
                case let number: advance(number)
                }
            }
            perform(schedule.turn(at: .now()))
        }
    }

    private func wait() -> Int? {
        do throws(SystemError) {
            return try poller.wait(timeoutMilliseconds: -1)
        } catch {
            Log.error("health: health checks stopped: \(error)")
            return nil
        }
    }

    private func perform(_ actions: [ProbeSchedule.Action]) {
        for action in actions {
            switch action {
            case .start(let id, let target): start(id, target)
            case .abandon(let id): probes[id.number] = nil
            case .report(let observation): observe(observation)
            }
        }
    }

    private func start(_ id: ProbeID, _ target: ProbeTarget) {
        if case .unusable(let reason) = target.security { return finish(id, .unusableTLSFiles(reason)) }
        let running: RunningProbe
        do throws(HTTPClientError) { running = RunningProbe(try Probe(target)) } catch {
            return finish(id, ProbeResult(error))
        }
        do throws(SystemError) {
            try poller.add(running.probe.descriptor, [.read, .write, .edgeTriggered], token: id.number)
            probes[id.number] = running
        } catch {
            finish(id, ProbeResult(failure: error.code))
        }
    }

    private func warn(about result: ProbeResult) {
        let now = Instant.now()
        if now < nextWarningTime { return }
        nextWarningTime = now + .seconds(10)
        Log.warning("health: this node cannot run health checks; backends keep their last state: \(result)")
    }

    private func advance(_ number: UInt64) {
        guard let result = probes[number]?.probe.advance(fields: fields) else { return }
        finish(ProbeID(number), result)
    }

    /// Records a probe's result and closes its connection, which also removes it from the poller.
    private func finish(_ id: ProbeID, _ result: ProbeResult) {
        probes[id.number] = nil
        if result.isSuccess == nil { warn(about: result) }
        for observation in schedule.finish(id, result, at: .now()) { observe(observation) }
    }
}
