import Posix
import Raft
import VirtualIP

/// A simulated node that may hold an address without a quorum, with the state that outlives its process.
struct LoneNode {
    enum ProcessState { case none, running, stopped }

    let id: NodeID
    var process = ProcessState.none
    var core: Raft
    var holder: LoneHolder
    let gate = SimulatedGate()
    private(set) var manager: VirtualIPClaimDriver
    private var durable: RecoveredRaftState
    private(set) var share = VirtualIPsToHold.all
    private var deadline = Instant.zero
    /// The events that arrived while the process was stopped.
    var deferredEvents: [LoneSimulation.Event] = []
    var wakeAt = Instant.distantFuture
    var hasUplink = true
    var routerAnsweredAt = Instant.zero
    var noticeAt = Instant.zero
    var lostProbes = 0
    /// The time since which this machine has answered for the address without a break.
    var answersSince: Instant?

    init(_ id: NodeID, _ membership: Membership) {
        self.id = id
        durable = RecoveredRaftState(initialMembership: membership)
        core = Raft(RaftSettings(id: id, seed: 0), recovered: durable, at: .zero)
        holder = LoneHolder(timing: .lan, stateExpiry: .zero)
        manager = VirtualIPClaimDriver(provider: gate)
    }

    var nextDeadline: Instant { min(core.nextDeadline, deadline) }

    func answers(at now: Instant) -> Bool { gate.expiries[LoneSimulation.address].map { now < $0 } ?? false }

    func holdsAlone(at now: Instant) -> Bool { share.tenure == .alone && answers(at: now) }

    mutating func start(seed: UInt64, isEnabled: Bool, at now: Instant) {
        process = .running
        core = Raft(RaftSettings(id: id, seed: seed), recovered: durable, at: now)
        holder = LoneHolder(timing: .lan, stateExpiry: holder.stateExpiry)
        holder.isEnabled = isEnabled
        holder.configure([LoneSimulation.address])
        manager = VirtualIPClaimDriver(provider: gate)
        manager.configure(addresses: [LoneSimulation.address], ports: [])
    }

    mutating func crash() {
        process = .none
        deferredEvents = []
        share = .all
        gate.clear()
    }

    /// Does the work that the Raft core has asked for, with an instantaneous disk, and returns the messages to send.
    mutating func processReady(at now: Instant) -> [OutgoingMessage] {
        var messages: [OutgoingMessage] = []
        while case let ready = core.ready(), !ready.isEmpty {
            if let term = ready.surrenderedLease {
                holder.release()
                _ = manager.turn(now: now, lease: nil)
                core.didWithdrawLease(term, at: now)
            }
            messages += ready.messages
            if let ticket = ready.write {
                if let hardState = ticket.hardState { durable.hardState = hardState }
                if let first = ticket.entries.first { durable.entries.removeAll { $0.index >= first.index } }
                durable.entries += ticket.entries
                core.didPersist(ticket.id, at: now)
            }
            if let last = ready.committed.last { core.didApply(through: last.index, at: now) }
        }
        return messages
    }

    /// Does the host's work at the end of a turn, and returns the packets to send.
    mutating func turn(connected: [NodeID], at now: Instant) -> [LoneHolder.Packet] {
        let raft = core.status
        let decision = holder.turn(
            LoneHolder.Conditions(
                now: now, raft: raft, regular: (raft.lease, .all), held: manager.held, connected: connected))
        let result = manager.turn(now: now, lease: decision.lease, share: decision.share)
        share = decision.share
        deadline = min(decision.deadline, result.nextDeadline)
        if result.resignation != nil { core.stepDown(at: now) }
        let isClear = manager.isClear
        core.setHoldsAlone(holder.blocksRaft(isClear: isClear, at: now), at: now)
        return decision.packets
    }
}
