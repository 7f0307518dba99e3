import Posix
import Raft

/// The state of a whole cluster as a value, which the exhaustive search copies at every branch.
struct ExploredCluster: Hashable {
    enum Event {
        /// Delivers the oldest message on the link from one node to another.
        case deliver(from: Int, to: Int)
        case lose(from: Int, to: Int)
        /// The node's oldest pending write becomes durable.
        case write(Int)
        /// The node's election timeout expires.
        case timeout(Int)
        case propose(Int)
        /// The node loses everything that is not durable and restarts.
        case crash(Int)
    }

    private struct Node: Hashable {
        var core: Raft
        var now: Instant
        var hardState = HardState()
        var entries: [LogEntry] = []
        var pendingWrites: [RaftDiskWrite] = []
        var startCount: UInt64 = 1

        mutating func finishWrite() -> RaftDiskWrite.ID {
            let ticket = pendingWrites.removeFirst()
            if let state = ticket.hardState { hardState = state }
            if let first = ticket.entries.first {
                entries.removeAll { $0.index >= first.index }
                entries += ticket.entries
            }
            return ticket.id
        }
    }

    /// Commit notices are sent without delay, because a delay would multiply the states without changing any message.
    private static let timing = {
        var timing = RaftTiming.lan
        timing.commitNoticeDelay = .zero
        // A campaign must expire within one timeout event.
        timing.longLeaseDuration = timing.leaseDuration
        return timing
    }()
    private let initialMembership: Membership
    private var nodes: [Node]
    /// The messages in flight on each link, indexed by `sender * nodes.count + receiver`.
    private var links: [[RaftMessage]]
    private var budget: StateSpaceSearch.Budget
    /// The leader of each term, as its node number and start count.
    private var leaders: [UInt64: [UInt64]] = [:]
    private var committed: [LogEntry] = []
    private(set) var violation: String?

    init(nodes count: Int, budget: StateSpaceSearch.Budget) {
        let initialMembership = Membership(voters: (1...UInt64(count)).map { NodeID($0) })
        self.initialMembership = initialMembership
        self.budget = budget
        nodes = initialMembership.voters.map { id in
            Node(
                core: Self.makeCore(
                    of: id, startCount: 1, RecoveredRaftState(initialMembership: initialMembership), .zero),
                now: .zero)
        }
        links = Array(repeating: [], count: count * count)
        for nodeIndex in nodes.indices { nodes[nodeIndex].now = .zero + Self.timing.leaseWaitTime }
    }

    private static func makeCore(of id: NodeID, startCount: UInt64, _ recovered: RecoveredRaftState, _ now: Instant)
        -> Raft
    {
        Raft(RaftSettings(id: id, timing: timing, seed: id.number * 1000 + startCount), recovered: recovered, at: now)
    }

    var possibleEvents: [Event] {
        var events: [Event] = []
        for sender in nodes.indices {
            for receiver in nodes.indices where !links[sender * nodes.count + receiver].isEmpty {
                events.append(.deliver(from: sender, to: receiver))
                if budget.losses > 0 { events.append(.lose(from: sender, to: receiver)) }
            }
        }
        for nodeIndex in nodes.indices {
            if !nodes[nodeIndex].pendingWrites.isEmpty { events.append(.write(nodeIndex)) }
            let isLeader = nodes[nodeIndex].core.role == .leader
            if budget.timeouts > 0 && !isLeader { events.append(.timeout(nodeIndex)) }
            if budget.proposals > 0 && isLeader { events.append(.propose(nodeIndex)) }
            if budget.crashes > 0 && !nodes[nodeIndex].pendingWrites.isEmpty { events.append(.crash(nodeIndex)) }
        }
        return events
    }

    mutating func handle(_ event: Event) {
        switch event {
        case .deliver(let sender, let receiver):
            let message = links[sender * nodes.count + receiver].removeFirst()
            nodes[receiver].core.step(message, from: nodes[sender].core.id, at: nodes[receiver].now)
            turn(receiver)
        case .lose(let sender, let receiver):
            budget.losses -= 1
            links[sender * nodes.count + receiver].removeFirst()
        case .write(let nodeIndex):
            let ticket = nodes[nodeIndex].finishWrite()
            nodes[nodeIndex].core.didPersist(ticket, at: nodes[nodeIndex].now)
            turn(nodeIndex)
        case .timeout(let nodeIndex):
            budget.timeouts -= 1
            nodes[nodeIndex].now = nodes[nodeIndex].now + Self.timing.maxElectionTimeout
            nodes[nodeIndex].core.tick(at: nodes[nodeIndex].now)
            turn(nodeIndex)
        case .propose(let nodeIndex):
            budget.proposals -= 1
            let id = ProposalID(node: nodes[nodeIndex].core.id, boot: 1, sequence: UInt64(budget.proposals))
            nodes[nodeIndex].core.propose(id, [1], at: nodes[nodeIndex].now)
            turn(nodeIndex)
        case .crash(let nodeIndex):
            budget.crashes -= 1
            restart(nodeIndex)
        }
    }

    private mutating func restart(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        let recovered = RecoveredRaftState(
            hardState: node.hardState, entries: node.entries, initialMembership: initialMembership)
        nodes[nodeIndex].startCount += 1
        nodes[nodeIndex].pendingWrites = []
        nodes[nodeIndex].core = Self.makeCore(of: node.core.id, startCount: node.startCount + 1, recovered, node.now)
        // A crash closes the node's connections, so messages in flight to and from it are lost.
        for other in nodes.indices {
            links[nodeIndex * nodes.count + other] = []
            links[other * nodes.count + nodeIndex] = []
        }
        nodes[nodeIndex].now = node.now + Self.timing.leaseWaitTime
    }

    private mutating func turn(_ nodeIndex: Int) {
        while case let ready = nodes[nodeIndex].core.ready(), !ready.isEmpty {
            for envelope in ready.messages { send(envelope, from: nodeIndex) }
            if let ticket = ready.write { nodes[nodeIndex].pendingWrites.append(ticket) }
            if let last = ready.committed.last {
                nodes[nodeIndex].core.didApply(through: last.index, at: nodes[nodeIndex].now)
            }
        }
        // The search does not model clocks, so the wait for the previous leader's lease ends immediately.
        if nodes[nodeIndex].core.role == .leader {
            nodes[nodeIndex].now = nodes[nodeIndex].now + Self.timing.leaseWaitTime
        }
        check(nodeIndex)
    }

    /// Queues a message on its link, with two exceptions that keep the state space small. Pre-votes are delivered
    /// immediately, because they do not change the receiver's state. Heartbeats are dropped, because appends carry the
    /// same information.
    private mutating func send(_ envelope: OutgoingMessage, from sender: Int) {
        let receiver = envelope.to.nodeIndex
        switch envelope.message {
        case .preVoteRequest, .preVoteReply:
            nodes[receiver].core.step(envelope.message, from: nodes[sender].core.id, at: nodes[receiver].now)
            turn(receiver)
        case .heartbeat, .heartbeatReply:
            break
        case .voteRequest, .voteReply, .appendRequest, .appendReply, .snapshotChunk, .snapshotReply, .newerTerm,
            .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant, .proposal, .proposalRefused, .readRequest,
            .readReply:
            links[sender * nodes.count + receiver].append(envelope.message)
        }
    }

    private mutating func check(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        if node.core.role == .leader {
            let leader = [node.core.id.number, node.startCount]
            if leaders[node.core.term.number, default: leader] != leader {
                violation = "two leaders of term \(node.core.term)"
            }
            leaders[node.core.term.number] = leader
        }
        for index in stride(from: UInt64(1), through: node.core.commit.number, by: 1) {
            guard let entry = node.core.entry(at: LogIndex(index)) else { continue }
            if index > committed.count { committed.append(entry) }
            if committed[Int(index) - 1] != entry { violation = "two entries committed at \(index)" }
        }
        let commitIndex = node.core.commit
        if commitIndex > .zero, let entry = node.core.entry(at: commitIndex) {
            let isDurable = initialMembership.hasMajority { nodes[$0.nodeIndex].entries.contains(entry) }
            if !isDurable { violation = "\(entry.position) is committed, and not durable at a majority" }
        }
    }
}
