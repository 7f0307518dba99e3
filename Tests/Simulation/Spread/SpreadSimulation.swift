import Posix
import Raft
import VirtualIP

/// A deterministic, single-threaded simulation of a cluster that spreads virtual addresses. It runs the real Raft core,
/// spreading logic and address manager over a simulated network, disks, clocks, guards and kernel gates. Nodes crash,
/// pause, are partitioned, upgraded, added and removed, and take snapshots.
package struct SpreadSimulation {
    static let timing: RaftTiming = {
        var timing = RaftTiming.lan
        timing.longLeaseDuration = .milliseconds(160)
        return timing
    }()
    /// Retains so few log entries that a node that was down needs a snapshot.
    static let limits: RaftLimits = {
        var limits = RaftLimits()
        limits.retainedEntries = 2
        return limits
    }()
    static let stablePeriod = Nanoseconds.milliseconds(100)
    static let faultDuration: UInt64 = 1_500_000_000
    static let recoveryDuration: UInt64 = 5_000_000_000
    /// The number of entries that a node applies between two snapshots.
    private static let entriesPerSnapshot: UInt64 = 12

    enum Event {
        case deliver(OutgoingMessage, from: Int, sentAt: UInt64)
        case wake(Int, boot: Int, number: Int)
        case written(Int, boot: Int, RaftDiskWrite)
        case released(Int, seed: UInt64, LeaderLease?, isBorrowed: Bool)
        case notice(to: Int, about: Int, GuardNotice)
        case start(Int)
        case resume(Int)
        case allowReleases(Int)
        case enable(Int)
        case replace(Int, boot: Int)
        case startSuccessor(Int, boot: Int, RaftResumeState?)
        case fault
        case heal
    }

    /// The notice that the guard of a crashed process sends to the other nodes.
    enum GuardNotice {
        case leader(Term)
        case borrower(boot: UInt64)
    }

    let seed: UInt64
    let addresses: [IPAddress]
    var random: RandomSource
    var time: UInt64 = 0
    var sequence: UInt64 = 0
    var queue: [(at: UInt64, number: UInt64, event: Event)] = []
    var nodes: [SpreadNode]
    /// The number of initial members. Nodes at this index and above start outside the cluster.
    let initialMemberCount: Int
    var cutLinks: Set<Int> = []
    var isInjectingFaults = true
    /// The proposed loan changes. A log entry contains only an index into this array, and a snapshot only an index into
    /// `states`.
    private var changes: [VirtualIPLoanChange] = []
    private var states: [VirtualIPLoanTable] = []
    private let lossRate: Int
    private let delay: ClosedRange<UInt64>
    let faultInterval: ClosedRange<UInt64>
    package private(set) var violation: String?
    package private(set) var counts: [String: Int] = [:]
    package private(set) var transcript: [String] = []

    package init(seed: UInt64) {
        self.seed = seed
        var random = RandomSource(seed: seed)
        let size = [3, 3, 5][Int(random.next() % 3)]
        initialMemberCount = size
        let addresses = (0..<(2 + random.next() % 4)).map { IPAddress(v4: 0x0a00_0064 + UInt32($0)) }
        self.addresses = addresses
        lossRate = [0, 0, 10, 100][Int(random.next() % 4)]
        delay = 50_000...[200_000, 1_000_000, 4_000_000][Int(random.next() % 3)]
        faultInterval = 1_000_000...[40_000_000, 150_000_000, 400_000_000][Int(random.next() % 3)]
        let membership = Membership(voters: (1...UInt64(size)).map { NodeID($0) })
        nodes = (0..<size + 2).map { nodeIndex in
            let rate = 990_000 + random.next() % 20_001
            return SpreadNode(
                NodeID(UInt64(nodeIndex) + 1), nodeIndex < size ? membership : Membership(voters: []), addresses,
                start: 1 << 32 + random.next() % 1_000_000, rate)
        }
        self.random = random
    }

    /// Returns a description of the violation, or nil if the run passed. If `recovers` is false, the run skips the
    /// recovery and checks only safety, in a quarter of the time.
    package mutating func run(recovers: Bool = true) -> String? {
        let end = Self.faultDuration + (recovers ? Self.recoveryDuration : 0)
        for nodeIndex in nodes.indices { start(nodeIndex) }
        schedule(.fault, in: faultInterval)
        while violation == nil, let next = queue.popLast(), next.at <= end {
            if isInjectingFaults && next.at > Self.faultDuration { heal() }
            time = max(time, next.at)
            handle(next.event)
            checkHolders()
        }
        if violation == nil && recovers { checkBalance() }
        return violation
    }

    mutating func count(_ name: String) { counts[name, default: 0] += 1 }

    mutating func trace(_ line: String) {
        if transcript.count > 4000 { transcript.removeFirst(2000) }
        transcript.append("\(time / 1000) \(line)")
    }

    // MARK: Events

    mutating func schedule(_ event: Event, at deadline: UInt64) {
        sequence += 1
        let item = (at: max(deadline, time + 1), number: sequence, event: event)
        var (low, high) = (0, queue.count)
        while low < high {
            let middle = (low + high) / 2
            if (queue[middle].at, queue[middle].number) > (item.at, item.number) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        queue.insert(item, at: low)
    }

    mutating func schedule(_ event: Event, in range: ClosedRange<UInt64>) { schedule(event, at: time + draw(range)) }

    mutating func draw(_ range: ClosedRange<UInt64>) -> UInt64 {
        range.lowerBound + random.next() % (range.upperBound - range.lowerBound + 1)
    }

    mutating func chance(_ thousandths: Int) -> Bool { random.next() % 1000 < UInt64(thousandths) }

    private mutating func handle(_ event: Event) {
        switch event {
        case .deliver(let outgoing, let sender, let sentAt):
            let receiver = Int(outgoing.to.number) - 1
            guard isRunning(receiver, or: event) else { return }
            nodes[receiver].core.step(outgoing.message, from: nodes[sender].id, at: now(receiver))
            recordInability(of: sender, at: receiver, outgoing.message, sentAt)
            turn(receiver)
        case .wake(let nodeIndex, let boot, let number):
            let node = nodes[nodeIndex]
            guard node.boot == boot, node.wakeGeneration == number, node.process == .running else { return }
            nodes[nodeIndex].core.tick(at: now(nodeIndex))
            turn(nodeIndex)
        case .written(let nodeIndex, let boot, let ticket):
            guard nodes[nodeIndex].boot == boot, isRunning(nodeIndex, or: event) else { return }
            nodes[nodeIndex].persist(ticket)
            nodes[nodeIndex].core.didPersist(ticket.id, at: now(nodeIndex))
            turn(nodeIndex)
        case .released(let nodeIndex, let seed, let lease, let isBorrowed):
            release(nodeIndex, seed, lease, isBorrowed)
        case .notice(let nodeIndex, let about, let notice):
            guard isRunning(nodeIndex, or: event) else { return }
            switch notice {
            case .borrower(let boot):
                nodes[nodeIndex].core.handleBorrowerDeath(nodes[about].id, boot: boot, at: now(nodeIndex))
            case .leader(let term):
                nodes[nodeIndex].core.handleLeaderRelease(
                    term, by: nodes[about].id, processGone: true, at: now(nodeIndex))
            }
            turn(nodeIndex)
        case .start(let nodeIndex): if nodes[nodeIndex].process == .none { start(nodeIndex) }
        case .resume(let nodeIndex): resume(nodeIndex)
        case .allowReleases(let nodeIndex): nodes[nodeIndex].setFailsReleases(false)
        case .enable(let nodeIndex): enable(nodeIndex)
        case .replace(let nodeIndex, let boot):
            guard nodes[nodeIndex].boot == boot, isRunning(nodeIndex, or: event) else { return }
            replace(nodeIndex)
        case .startSuccessor(let nodeIndex, let boot, let resumeState): startSuccessor(nodeIndex, boot, resumeState)
        case .fault: if isInjectingFaults { injectFault() }
        case .heal: cutLinks = []
        }
    }

    private mutating func isRunning(_ nodeIndex: Int, or event: Event) -> Bool {
        if nodes[nodeIndex].process == .stopped { nodes[nodeIndex].deferredEvents.append(event) }
        return nodes[nodeIndex].process == .running
    }

    func now(_ nodeIndex: Int) -> Instant { nodes[nodeIndex].now(at: time) }

    // MARK: Invariants

    private mutating func checkHolders() {
        for address in addresses {
            let holders = nodes.filter { $0.answers(on: address, at: time) }.map(\.id)
            if holders.count > 1 { violation = "two hold \(address): \(holders)" }
        }
    }

    /// Records that a heartbeat reply has told the leader that its sender cannot hold addresses.
    private mutating func recordInability(of sender: Int, at leader: Int, _ message: RaftMessage, _ sentAt: UInt64) {
        guard case .heartbeatReply(let reply) = message, reply.term == nodes[leader].core.term,
            let since = nodes[sender].unableSince, sentAt >= since
        else { return }
        nodes[leader].unable[nodes[sender].id] = reply.term
    }

    private mutating func checkAbility(_ change: VirtualIPLoanChange, by leader: Int) {
        guard case .lent(let node) = change.to, nodes[leader].unable[node] == change.term else { return }
        violation = "\(change.address) is lent to node \(node), which said that it can hold nothing"
    }

    private mutating func checkBalance() {
        guard
            let leader = nodes.first(where: {
                $0.process == .running && $0.core.lease?.isHeld(at: $0.now(at: time)) == true
            })
        else { return violation = "nobody leads in the end" }
        let members = leader.core.status.committedMembership.voters
        var shares: [Int] = []
        for node in nodes where members.contains(node.id) {
            shares.append(addresses.count { node.answers(on: $0, at: time) })
        }
        if shares.reduce(0, +) != addresses.count { violation = "\(addresses.count) addresses are held as \(shares)" }
        if shares.max()! - shares.min()! > 1 { violation = "not balanced: \(shares)" }
        if leader.loans.all.values.contains(where: \.allowsLongGrants) {
            violation = "a loan stays long: \(leader.loans.all)"
        }
    }

    // MARK: Turns

    mutating func turn(_ nodeIndex: Int) {
        for _ in 0..<100 {
            processReady(nodeIndex)
            let node = nodes[nodeIndex]
            let changes = nodes[nodeIndex].turn(at: time)
            if nodes[nodeIndex].lastShare != node.lastShare { trace("node \(node.id) \(nodes[nodeIndex].lastShare)") }
            for change in changes {
                nodes[nodeIndex].proposals += 1
                count("changes of loans")
                trace("node \(node.id) proposes \(change.address) \(change.to)")
                checkAbility(change, by: nodeIndex)
                self.changes.append(change)
                nodes[nodeIndex].core.propose(
                    ProposalID(node: node.id, boot: UInt64(node.boot), sequence: nodes[nodeIndex].proposals),
                    Self.bytes(of: self.changes.count - 1), at: now(nodeIndex))
            }
            if nodes[nodeIndex].resigns { nodes[nodeIndex].core.stepDown(at: now(nodeIndex)) }
            if !nodes[nodeIndex].core.hasPendingOutput && changes.isEmpty && !nodes[nodeIndex].resigns { break }
        }
        let deadline = min(nodes[nodeIndex].core.nextDeadline, nodes[nodeIndex].deadline)
        wake(nodeIndex, at: nodes[nodeIndex].time(of: deadline))
    }

    mutating func wake(_ nodeIndex: Int, at deadline: UInt64) {
        nodes[nodeIndex].wakeGeneration += 1
        schedule(.wake(nodeIndex, boot: nodes[nodeIndex].boot, number: nodes[nodeIndex].wakeGeneration), at: deadline)
    }

    private mutating func processReady(_ nodeIndex: Int) {
        while case let ready = nodes[nodeIndex].core.ready(), !ready.isEmpty {
            if let term = ready.surrenderedLease { nodes[nodeIndex].surrender(term, at: time) }
            for outgoing in ready.messages { send(outgoing, from: nodeIndex) }
            if let ticket = ready.write {
                nodes[nodeIndex].diskFreeAt = max(nodes[nodeIndex].diskFreeAt, time) + draw(100_000...3_000_000)
                schedule(
                    .written(nodeIndex, boot: nodes[nodeIndex].boot, ticket), at: nodes[nodeIndex].diskFreeAt)
            }
            for entry in ready.committed {
                guard case .command(_, let bytes) = entry.payload else { continue }
                nodes[nodeIndex].apply(changes[Self.number(of: bytes)], appendedIn: entry.term)
            }
            if let last = ready.committed.last {
                nodes[nodeIndex].core.didApply(through: last.index, at: now(nodeIndex))
            }
            if let snapshot = ready.restore {
                count("snapshots installed")
                nodes[nodeIndex].restore(states[Self.number(of: snapshot.state)])
                nodes[nodeIndex].core.didRestore(snapshot, at: now(nodeIndex))
            }
        }
        writeSnapshot(nodeIndex)
    }

    /// Takes a snapshot if one is due. The write is instantaneous, so it covers only entries that are already durable.
    private mutating func writeSnapshot(_ nodeIndex: Int) {
        let (core, durable) = (nodes[nodeIndex].core, nodes[nodeIndex].durable)
        guard core.applied.number >= core.snapshotIndex.number + Self.entriesPerSnapshot,
            durable.entries.contains(where: { $0.index == core.applied })
        else { return }
        count("snapshots")
        states.append(nodes[nodeIndex].loans)
        let snapshot = core.snapshot(ofAppliedState: Self.bytes(of: states.count - 1))
        nodes[nodeIndex].persist(snapshot, at: time)
    }

    /// Returns the loans in the node's snapshot, which a new process knows before it replays its log.
    func snapshotLoans(_ nodeIndex: Int) -> VirtualIPLoanTable {
        nodes[nodeIndex].durable.snapshot.map { states[Self.number(of: $0.state)] } ?? VirtualIPLoanTable()
    }

    private static func bytes(of number: Int) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }

    private static func number(of bytes: [UInt8]) -> Int { bytes.reversed().reduce(0) { $0 << 8 | Int($1) } }

    private mutating func send(_ outgoing: OutgoingMessage, from sender: Int) {
        let receiver = Int(outgoing.to.number) - 1
        guard !cutLinks.contains(sender * 8 + receiver), !(isInjectingFaults && chance(lossRate)) else { return }
        let range = isInjectingFaults ? delay : 50_000...200_000
        schedule(.deliver(outgoing, from: sender, sentAt: time), in: range)
        if isInjectingFaults && chance(20) {
            schedule(.deliver(outgoing, from: sender, sentAt: time), in: 1_000_000...100_000_000)
        }
    }
}
