import Posix

/// The inner loop of the consensus thread. It exchanges heartbeats as long as nothing else happens, which is nearly
/// always, and so avoids full iterations of `ConsensusLoop` that would find nothing to do.
///
/// It is separate from `ConsensusLoop` and not generic in order to stay small. After a few milliseconds of other
/// processes, the code and data that a heartbeat needs have left the CPU caches, and fetching them costs more than
/// running them.
final class HeartbeatFastPathLoop {
    typealias Event = (token: UInt64, readiness: EpollEvents)

    static let timerToken: UInt64 = 0

    var raft: Raft
    /// Whether the Raft core has work left over, which rules out the heartbeat fast path. It starts as true to force a
    /// first full iteration of the consensus loop.
    var hasPendingWork = true
    var hostScheduler = RaftApplicationTurnScheduler()
    private let transport: PeerTransport
    private let poller: SharedPoller
    private let timer: TimerDescriptor
    private let latencies: RaftLatencyStats
    private let onLeaseExtended: (LeaderLease) -> Instant
    /// The time at which the consensus thread last handled an event.
    private var now = Instant.zero
    /// The Raft core's leader lease and next timer deadline, cached after the last heartbeat or iteration of the
    /// consensus loop.
    private var heartbeatState = Raft.HeartbeatState(lease: nil, deadline: .zero)
    /// The earliest deadline that belongs to neither the Raft core nor the application, such as a redial or a proposal
    /// timeout. It ends the heartbeat fast path.
    private var otherDeadline = Instant.zero
    /// The time for which the timer is armed, or nil once it has fired.
    private var armedFor: Instant?
    /// If the timer is armed for more than this far ahead, a deadline that moves later does not re-arm it, which saves
    /// a system call. The value exceeds the heartbeat interval.
    private let rearmHorizon: Nanoseconds

    /// - Parameter onLeaseExtended: Notifies the application that heartbeats have extended the leader lease, and
    ///   returns the time by which `RaftApplication.turn` must be called next.
    init(
        _ raft: Raft, _ transport: PeerTransport, _ poller: SharedPoller, _ latencies: RaftLatencyStats,
        onLeaseExtended: @escaping (LeaderLease) -> Instant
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

    /// Ends a full iteration of the consensus loop. The next one is due at `deadline`, or earlier if the Raft core or
    /// the application requires it.
    func endTurn(at now: Instant, next deadline: Instant) {
        self.now = now
        heartbeatState = raft.heartbeatState()
        otherDeadline = deadline
    }

    /// Handles heartbeats on the fast path until a full iteration of the consensus loop is needed, and returns the
    /// poller events for that iteration.
    func wait(_ watchdog: LoopWatchdog) throws(SystemError) -> [Event] {
        while true {
            watchdog.recordTurn()
            armTimer()
            let events = try poller.wait()
            if !handleOnFastPath(events) { return events }
        }
    }

    private func armTimer() {
        let deadline =
            hasPendingWork
            ? now
            : min(min(heartbeatState.deadline, hostScheduler.deadline), otherDeadline, transport.stallCheckDeadline)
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

    /// Handles a heartbeat or heartbeat reply on the fast path. Returns false if the event needs a full iteration of
    /// the consensus loop.
    private func handleHeartbeat(_ event: Event) -> Bool {
        guard let received = transport.receiveFastPathFrame(event.token, event.readiness) else { return false }
        now = received.at
        let heartbeat = received.frame.heartbeat
        if !received.frame.isReply, let reply = raft.handleFastHeartbeat(heartbeat, from: received.sender, at: now) {
            transport.send(FastPathHeartbeatFrame(reply, isReply: true), to: received.sender)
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

    /// Sends any heartbeats that are due and reports an extended leader lease to the application. Returns false if a
    /// full iteration of the consensus loop is needed.
    private func finishFastTurn() -> Bool {
        guard now < otherDeadline, hostScheduler.canSkipTurn(heartbeatState.lease, transport.connectionChanges, at: now)
        else { return false }
        if heartbeatState.deadline <= now {
            let didSend = raft.sendFastHeartbeats(at: now, under: heartbeatState.lease) {
                transport.send(FastPathHeartbeatFrame($0, isReply: false), to: $1)
            }
            guard didSend else { return false }
            heartbeatState = raft.heartbeatState()
        }
        transport.flush(at: now)
        hostScheduler.extendLease(heartbeatState.lease, onLeaseExtended)
        // Check again whether the heartbeat fast path may continue, because flushing may have closed a connection, or
        // the application may have asked to be called earlier.
        return hostScheduler.canSkipTurn(heartbeatState.lease, transport.connectionChanges, at: now)
    }
}

extension HeartbeatFastPathLoop: PeerAdmissionDelegate {
    func introduction(starts: NodeStartHistory) -> NodeStartHistoryMessage { raft.introduction(starts: starts) }

    func knownStart(of peer: NodeID) -> NodeStartHistory.Start? { raft.standing.peerStarts.nodes[peer]?.start }

    func admits(_ peer: NodeID, incarnation: UInt64, _ introduction: NodeStartHistoryMessage, at now: Instant) -> Bool {
        raft.admits(peer, incarnation: incarnation, introduction, at: now)
    }
}
