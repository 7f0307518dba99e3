import Posix

/// A thread of a simulated process. Its work waits while it is stalled, and is dropped once it has stopped.
final class SimulatedThread {
    private unowned let machine: SimulatedMachine
    private var backlog: [() -> Void] = []
    private var stalls = 0
    private var isStopped = false
    private var lastPost = Instant.zero
    private var timer: (deadline: Instant, work: () -> Void)?

    init(on machine: SimulatedMachine) { self.machine = machine }

    var isStalled: Bool { stalls > 0 }

    /// Runs `work` now, unless the thread is stalled.
    func run(_ work: @escaping () -> Void) {
        if isStopped { return }
        if isStalled { backlog.append(work) } else { work() }
    }

    /// Runs `work` after the latency of a wakeup, in the order of posting.
    func post(_ work: @escaping () -> Void) {
        let cluster = machine.cluster
        lastPost = max(lastPost, cluster.now + cluster.draw(microseconds(5...40)))
        cluster.schedule(at: lastPost) { self.run(work) }
    }

    func run(after delay: Nanoseconds, _ work: @escaping () -> Void) {
        machine.cluster.schedule(after: delay) { self.run(work) }
    }

    /// Replaces the thread's timer. The deadline is on the machine's clock.
    func setTimer(at deadline: Instant, _ work: @escaping () -> Void) {
        if isStopped || timer?.deadline == deadline { return }
        timer = deadline == .distantFuture ? nil : (deadline, work)
        if timer == nil { return }
        machine.cluster.schedule(at: max(machine.trueTime(of: deadline), machine.cluster.now + .microseconds(5))) {
            self.run { if self.timer?.deadline == deadline { self.timer.take()?.work() } }
        }
    }

    func stall() { stalls += 1 }

    /// The threads of a process wake in any order.
    func resume() {
        machine.cluster.schedule(in: microseconds(1...300)) { [self] in
            stalls -= 1
            while !isStalled, !isStopped, !backlog.isEmpty { backlog.removeFirst()() }
        }
    }

    func stop() { (isStopped, backlog, timer) = (true, [], nil) }
}
