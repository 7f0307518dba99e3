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
    var hasPendingWork = true
    var hostScheduler = HostTurnScheduler()
    private let transport: PeerTransport
    private let poller: SharedPoller
    private let timer: TimerDescriptor
    private let latencies: RaftLatencyStats
    private let onLeaseExtended: (Lease) -> Instant
    /// The time of the last turn.
    private var now = Instant.zero
    /// The core's lease and deadline as of the last turn.
    private var heartbeatState = Raft.HeartbeatState(lease: nil, deadline: .zero)
    /// The earliest deadline of everything except the core and the host, as of the last full turn.
    private var otherDeadline = Instant.zero
    /// The time for which the timer is armed, or nil once it has fired.
    private var armedFor: Instant?
    /// How far ahead the armed time must be for a later deadline to leave the timer alone. It exceeds the heartbeat
    /// interval.
    private let rearmHorizon: Nanoseconds

    /// - Parameter onLeaseExtended: Notifies the host of an extended lease and returns the deadline for its next turn.
    init(
        _ raft: Raft, _ transport: PeerTransport, _ poller: SharedPoller, _ latencies: RaftLatencyStats,
        onLeaseExtended: @escaping (Lease) -> Instant
    ) throws(SystemError) {
        self.raft = raft
        self.transport = transport
        self.poller = poller
        self.latencies = latencies
        self.onLeaseExtended = onLeaseExtended
        rearmHorizon = raft.timing.heartbeatInterval * 3 / 2
        timer = try TimerDescriptor()
        try poller.add(timer.raw, .read, token: Self.timerToken)
    }

    /// Ends a full turn. The next one is due at `deadline`, or earlier if the core or the host requires it.
    func endTurn(at now: Instant, next deadline: Instant) {
        self.now = now
        heartbeatState = raft.heartbeatState()
        otherDeadline = deadline
    }

    /// Handles heartbeats until a full turn is needed, and returns the poller events for that turn.
    func wait() throws(SystemError) -> [Event] {
        while true {
            armTimer()
            let events = try poller.wait()
            if !handleOnFastPath(events) { return events }
        }
    }

    private func armTimer() {
        let deadline = hasPendingWork ? now : min(heartbeatState.deadline, hostScheduler.deadline, otherDeadline)
        // Deadlines advance with every heartbeat. Re-arm the timer only just before it would cause a needless wakeup.
        if let armedFor, armedFor == deadline || (armedFor < deadline && armedFor > now + rearmHorizon) { return }
        timer.arm(at: deadline)
        armedFor = deadline
    }

    private func handleOnFastPath(_ events: [Event]) -> Bool {
        var onlyHeartbeats = !hasPendingWork
        for event in events {
            if event.token == Self.timerToken {
                // There is no need to read the timerfd: it is re-armed before the next wait, which clears it.
                armedFor = nil
                now = .now()
            } else if onlyHeartbeats {
                onlyHeartbeats = handleHeartbeat(event)
            }
        }
        return onlyHeartbeats && finishFastTurn()
    }

    /// Handles a heartbeat or heartbeat reply on the fast path. Returns false if the event needs a full turn.
    private func handleHeartbeat(_ event: Event) -> Bool {
        guard let received = transport.receiveFastPathFrame(event.token, event.readiness) else { return false }
        now = received.at
        let heartbeat = received.frame.heartbeat
        if !received.frame.isReply, let reply = raft.handleFastHeartbeat(heartbeat, from: received.sender, at: now) {
            transport.send(FastPathFrame(reply, isReply: true), to: received.sender)
            heartbeatState = raft.heartbeatState()
            return true
        }
        if received.frame.isReply, raft.handleFastReply(heartbeat, from: received.sender, at: now) {
            latencies.recordRoundTrip(heartbeat.stamp, from: received.sender, at: now)
            heartbeatState = raft.heartbeatState()
            return true
        }
        transport.deferToRegularPath(received)
        return false
    }

    /// Sends any heartbeats that are due. Returns false if a full turn is needed.
    private func finishFastTurn() -> Bool {
        guard now < otherDeadline, hostScheduler.canSkipTurn(heartbeatState.lease, transport.connectionChanges, at: now)
        else { return false }
        if heartbeatState.deadline <= now {
            let didSend = raft.sendFastHeartbeats(at: now, under: heartbeatState.lease) {
                transport.send(FastPathFrame($0, isReply: false), to: $1)
            }
            guard didSend else { return false }
            heartbeatState = raft.heartbeatState()
        }
        transport.flush(at: now)
        hostScheduler.extendLease(heartbeatState.lease, onLeaseExtended)
        // Check again, because flushing may have closed a connection, or the host may have requested an earlier turn.
        return hostScheduler.canSkipTurn(heartbeatState.lease, transport.connectionChanges, at: now)
    }
}
