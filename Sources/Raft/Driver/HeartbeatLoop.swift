import Posix

/// The inner loop of the consensus thread. It exchanges heartbeats as long as nothing else happens, which is nearly
/// always, and so avoids full turns that would find nothing to do.
///
/// It is separate from `ConsensusLoop` and not generic in order to stay small. After a few milliseconds of other
/// processes, the code and data that a heartbeat needs have left the CPU caches, and fetching them costs more than
/// running them.
final class HeartbeatLoop {
    typealias Event = (token: UInt64, readiness: Readiness)

    static let timerToken: UInt64 = 0

    var raft: Raft
    /// Whether the core has work left over from the last turn. It starts as true to force a first full turn.
    var hasMore = true
    var watch = HostTurnScheduler()
    private let transport: PeerTransport
    private let poller: SharedPoller
    private let timer: TimerDescriptor
    private let times: RaftLatencyStats
    private let extend: (Lease) -> Instant
    /// The time of the last turn.
    private var now = Instant.zero
    /// The core's lease and deadline as of the last turn.
    private var pulse = Raft.HeartbeatState(lease: nil, deadline: .zero)
    /// The earliest deadline of everything except the core and the host, as of the last full turn.
    private var otherDeadline = Instant.zero
    /// The time for which the timer is armed, or nil once it has fired.
    private var armedFor: Instant?
    /// How far ahead the armed time must be for a later deadline to leave the timer alone. It exceeds the heartbeat
    /// interval.
    private let foresight: Nanoseconds

    /// - Parameter onLeaseExtended: Notifies the host of an extended lease and returns the deadline for its next turn.
    init(
        _ raft: Raft, _ transport: PeerTransport, _ poller: SharedPoller, _ times: RaftLatencyStats,
        extend: @escaping (Lease) -> Instant
    ) throws(SystemError) {
        self.raft = raft
        self.transport = transport
        self.poller = poller
        self.times = times
        self.extend = extend
        foresight = raft.timing.heartbeat * 3 / 2
        timer = try TimerDescriptor()
        try poller.add(timer.raw, .read, token: Self.timerToken)
    }

    /// Ends a full turn. The next one is due at `deadline`, or earlier if the core or the host requires it.
    func endTurn(at now: Instant, next deadline: Instant) {
        self.now = now
        pulse = raft.pulse()
        otherDeadline = deadline
    }

    /// Handles heartbeats until a full turn is needed, and returns the poller events for that turn.
    func wait() throws(SystemError) -> [Event] {
        while true {
            armTimer()
            let events = try poller.wait()
            if !areOnlyHeartbeats(events) { return events }
        }
    }

    private func armTimer() {
        let deadline = hasMore ? now : min(pulse.deadline, watch.deadline, otherDeadline)
        // Deadlines advance with every heartbeat. Re-arm the timer only just before it would cause a needless wakeup.
        if let armedFor, armedFor == deadline || (armedFor < deadline && armedFor > now + foresight) { return }
        timer.arm(at: deadline)
        armedFor = deadline
    }

    private func areOnlyHeartbeats(_ events: [Event]) -> Bool {
        var isAll = !hasMore
        for event in events {
            if event.token == Self.timerToken {
                // There is no need to read the timerfd: it is re-armed before the next wait, which clears it.
                armedFor = nil
                now = .now()
            } else if isAll {
                isAll = take(event)
            }
        }
        return isAll && isAtRest()
    }

    /// Handles a heartbeat or heartbeat reply on the fast path. Returns false if the event needs a full turn.
    private func take(_ event: Event) -> Bool {
        guard let heard = transport.hear(event.token, event.readiness) else { return false }
        now = heard.at
        let heartbeat = heard.frame.heartbeat
        if !heard.frame.isAnswer, let answer = raft.answer(heartbeat, from: heard.sender, at: now) {
            transport.send(FastPathFrame(answer, isAnswer: true), to: heard.sender)
            pulse = raft.pulse()
            return true
        }
        if heard.frame.isAnswer, raft.confirm(heartbeat, from: heard.sender, at: now) {
            times.note(heartbeat.stamp, answeredBy: heard.sender, at: now)
            pulse = raft.pulse()
            return true
        }
        transport.leave(heard)
        return false
    }

    /// Sends any heartbeats that are due. Returns false if a full turn is needed.
    private func isAtRest() -> Bool {
        guard now < otherDeadline, watch.isCalm(pulse.lease, transport.turnover, at: now) else { return false }
        if pulse.deadline <= now {
            let beats = raft.beat(at: now, by: pulse.lease) { transport.send(FastPathFrame($0, isAnswer: false), to: $1) }
            guard beats else { return false }
            pulse = raft.pulse()
        }
        transport.flush(at: now)
        watch.extend(pulse.lease, extend)
        // Check again, because flushing may have closed a connection, or the host may have requested an earlier turn.
        return watch.isCalm(pulse.lease, transport.turnover, at: now)
    }
}
