import Posix
import Raft
import Simulation

/// A cluster of Raft cores that a test drives step by step. Messages arrive immediately unless the test holds them,
/// writes complete immediately unless the disk is stalled, and time advances only in `run`.
struct CoreCluster {
    struct Node {
        var core: Raft
        var pendingWrites: [RaftDiskWrite] = []
        var diskIsStalled = false
        /// Detects a stalled disk, as the real driver does.
        var writes = DiskStallDetector(stallTimeout: RaftTiming.lan.diskStallTimeout)

        mutating func checkDisk(at now: Instant) {
            _ = writes.detectStall(at: now)
            core.setStorageStalled(writes.isStalled)
        }
        var isStopped = false
        var applied: [LogEntry] = []
        var servedReads: [ConfirmedLinearizableRead] = []
        var failedReads: [FailedLinearizableRead] = []
        var failedProposals: [FailedProposal] = []
        var standingEvents: [DataStanding.Event] = []
        var restoredSnapshots: [RaftSnapshot] = []
        /// If false, the node rejects every snapshot that it receives as unreadable.
        var canReadSnapshots = true
    }

    struct SentMessage {
        var from: NodeID
        var to: NodeID
        var message: RaftMessage
    }

    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    var nodes: [NodeID: Node] = [:]
    /// Messages that match this predicate are stored in `held` instead of being delivered.
    var shouldHold: (SentMessage) -> Bool = { _ in false }
    private(set) var held: [SentMessage] = []
    /// Every message that was sent, including held ones.
    private(set) var sent: [SentMessage] = []
    private var sequence: UInt64 = 0

    static let ids: [NodeID] = [NodeID(1), NodeID(2), NodeID(3)]

    init(
        _ ids: [NodeID] = CoreCluster.ids, voters: [NodeID]? = nil, limits: RaftLimits = RaftLimits(),
        recovered: [NodeID: RecoveredRaftState] = [:]
    ) {
        for id in ids {
            let initialState = RecoveredRaftState(initialMembership: Membership(voters: voters ?? ids))
            add(id, recovered: recovered[id] ?? initialState, limits: limits)
        }
    }

    mutating func add(
        _ id: NodeID, recovered: RecoveredRaftState, resuming: RaftResumeState? = nil,
        limits: RaftLimits = RaftLimits(),
        timing: RaftTiming = .lan, after previous: RaftTiming? = nil, adaptsLease: Bool = true
    ) {
        // Send commit notices without delay, because time advances only in `run`.
        var timing = timing
        timing.commitNoticeDelay = .zero
        let settings = RaftSettings(
            id: id, timing: timing, previousLeaseWaitTime: previous?.leaseWaitTime ?? .zero, adaptsLease: adaptsLease,
            limits: limits,
            seed: id.number * 77 + sequence)
        nodes[id] = Node(core: Raft(settings, recovered: recovered, resuming: resuming, at: now))
    }

    /// Tells every node what the others store and understand, as new connections do. The `released` ones run 0.4.0.
    mutating func introduceNodes(released: Set<UInt64> = []) {
        for sender in nodes.keys.map(\.number) {
            for receiver in nodes.keys.map(\.number) where receiver != sender {
                introduce(sender, to: receiver, asReleased: released.contains(sender))
            }
        }
    }

    mutating func introduce(_ sender: UInt64, to receiver: UInt64, asReleased: Bool = false, comparesLogs: Bool = true)
    {
        var message = self[sender].introduction(starts: NodeStartHistory())
        if asReleased { message.removeWhatReleaseLacks() }
        if !comparesLogs { (message.summary, message.logEnd, message.lastTerm) = (nil, nil, nil) }
        guard let received = try? NodeStartHistoryMessage(message.encoded()) else { preconditionFailure("unreadable") }
        nodes[NodeID(receiver)]!.core.handleIntroduction(received, of: NodeID(sender), at: now)
    }

    subscript(_ number: UInt64) -> Raft {
        get { nodes[NodeID(number)]!.core }
        set { nodes[NodeID(number)]!.core = newValue }
    }

    /// The running leader with the highest term.
    var leader: NodeID? {
        let leaders = nodes.values.filter { $0.core.role == .leader && !$0.isStopped }
        return leaders.max { $0.core.term < $1.core.term }?.core.id
    }

    /// Advances time in steps of one millisecond. If `ticking` is given, only those nodes run their timers.
    mutating func run(_ time: Nanoseconds, ticking: Set<NodeID>? = nil) {
        for _ in 0..<(time.count / 1_000_000) {
            now = now + .milliseconds(1)
            for id in nodes.keys.sorted() where !nodes[id]!.isStopped && ticking?.contains(id) != false {
                if now >= nodes[id]!.core.nextDeadline { nodes[id]!.core.tick(at: now) }
                nodes[id]!.checkDisk(at: now)
            }
            settle()
        }
    }

    /// Runs only this node's timers until it is the leader, holds a lease and has committed its log.
    mutating func elect(_ number: UInt64) {
        for _ in 0..<500 where !isEstablished(number) { run(.milliseconds(1), ticking: [NodeID(number)]) }
    }

    /// Runs for at most one second, until any node is a leader with a lease and a committed log.
    mutating func electAny() -> NodeID? {
        for _ in 0..<1000 {
            if let leader, isEstablished(leader.number) { return leader }
            run(.milliseconds(1))
        }
        return nil
    }

    private func isEstablished(_ number: UInt64) -> Bool {
        self[number].lease?.isHeld(at: now) == true && self[number].commit == self[number].last.index
    }

    /// Delivers messages and completes writes until no node has work left.
    mutating func settle() {
        var isBusy = true
        while isBusy {
            isBusy = false
            for id in nodes.keys.sorted() where !nodes[id]!.isStopped {
                let ready = nodes[id]!.core.ready()
                guard !ready.isEmpty else { continue }
                isBusy = true
                act(on: ready, at: id)
            }
        }
    }

    mutating func deliver(_ message: RaftMessage, from sender: UInt64, to receiver: UInt64) {
        nodes[NodeID(receiver)]!.core.step(message, from: NodeID(sender), at: now)
    }

    /// Delivers the held messages and, by default, stops holding new ones.
    mutating func releaseHeld(thenHolding next: @escaping (SentMessage) -> Bool = { _ in false }) {
        let messages = held
        held = []
        shouldHold = next
        for sent in messages { nodes[sent.to]?.core.step(sent.message, from: sent.from, at: now) }
        settle()
    }

    mutating func clearSent() { sent = [] }

    mutating func unstallDisk(of number: UInt64) {
        let id = NodeID(number)
        nodes[id]!.diskIsStalled = false
        let pendingWrites = nodes[id]!.pendingWrites
        nodes[id]!.pendingWrites = []
        for ticket in pendingWrites {
            nodes[id]!.writes.recordCompletion(through: ticket.id, at: now)
            nodes[id]!.core.didPersist(ticket.id, at: now)
        }
        nodes[id]!.core.setStorageStalled(false)
        settle()
    }

    @discardableResult
    mutating func propose(_ bytes: [UInt8] = [1], at number: UInt64) -> ProposalID {
        sequence += 1
        let id = ProposalID(node: NodeID(number), boot: 1, sequence: sequence)
        nodes[NodeID(number)]!.core.propose(id, bytes, at: now)
        settle()
        return id
    }

    mutating func read(at number: UInt64) -> LinearizableReadID {
        sequence += 1
        let id = LinearizableReadID(boot: 1, sequence: sequence)
        nodes[NodeID(number)]!.core.read(id, at: now)
        settle()
        return id
    }

    func hasApplied(_ id: ProposalID, at number: UInt64) -> Bool {
        nodes[NodeID(number)]!.applied.contains { $0.proposal == id }
    }

    func hasServed(_ id: LinearizableReadID, at number: UInt64) -> Bool {
        nodes[NodeID(number)]!.servedReads.contains { $0.id == id }
    }

    /// Partitions a node from the others in both directions.
    mutating func isolate(_ number: UInt64) {
        shouldHold = { $0.from == NodeID(number) || $0.to == NodeID(number) }
    }

    private mutating func act(on ready: RaftReady, at id: NodeID) {
        for envelope in ready.messages {
            let message = SentMessage(from: id, to: envelope.to, message: envelope.message)
            sent.append(message)
            if shouldHold(message) {
                held.append(message)
            } else if nodes[envelope.to]?.isStopped == false {
                nodes[envelope.to]!.core.step(envelope.message, from: id, at: now)
            }
        }
        if let ticket = ready.write {
            if nodes[id]!.diskIsStalled {
                nodes[id]!.pendingWrites.append(ticket)
                nodes[id]!.writes.add(ticket.id, at: now)
            } else {
                nodes[id]!.core.didPersist(ticket.id, at: now)
            }
        }
        nodes[id]!.applied += ready.committed
        if let last = ready.committed.last { nodes[id]!.core.didApply(through: last.index, at: now) }
        if let snapshot = ready.restore {
            if nodes[id]!.canReadSnapshots {
                nodes[id]!.restoredSnapshots.append(snapshot)
                nodes[id]!.core.didRestore(snapshot, at: now)
            } else {
                nodes[id]!.core.didReject(snapshot, at: now)
            }
        }
        nodes[id]!.servedReads += ready.servedReads
        nodes[id]!.failedReads += ready.failedReads
        nodes[id]!.failedProposals += ready.failedProposals
        nodes[id]!.standingEvents += ready.standingEvents
        if let successor = ready.abdication?.successor {
            try? nodes[id]!.core.transferLeadership(to: successor, at: now)
        }
        if let term = ready.surrenderedLease { nodes[id]!.core.didWithdrawLease(term, at: now) }
    }
}

extension LogEntry {
    var proposal: ProposalID? {
        if case .command(let id, _) = payload { id } else { nil }
    }
}
