import Posix
import Raft
import VirtualIP

/// A simulated kernel gate that keeps each address open until its expiry time, regardless of what the processes do.
final class SimulatedGate: VirtualIPProvider {
    private(set) var ends: [IPAddress: Instant] = [:]
    /// If true, releasing an address that is held fails.
    var isJammed = false

    var fence: AddressFence { .kernel }
    var hasCarrier: Bool { true }
    func configure(addresses: [IPAddress], ports: [UInt16]) {}
    func claim(_ address: IPAddress, until end: Instant) { ends[address] = end }
    func extend(_ held: [IPAddress], until end: Instant) -> Bool {
        for address in held { ends[address] = end }
        return true
    }
    func announce(_ address: IPAddress) {}
    func hold(_ hold: IngressBlock, for addresses: [IPAddress]) {}
    func release(_ address: IPAddress) throws(VirtualIPError) {
        if isJammed && ends[address] != nil { throw VirtualIPError("jammed", cure: "wait") }
        ends[address] = nil
    }
    func lost(of held: [IPAddress]) -> [IPAddress] { [] }
    func clear() { ends = [:] }
}

/// A simulated gateway node, including the state that outlives its process.
struct SpreadNode {
    enum ProcessState: Equatable {
        case none, runs, stopped
        /// The old process has stopped consensus permanently, and the new one has not started it yet.
        case isReplaced
    }

    let id: NodeID
    private let clockStart: UInt64
    /// The local nanoseconds that pass per million true nanoseconds.
    private let rate: UInt64

    var core: Raft
    private(set) var loans = AddressLoanTable()
    private var spreading = AddressSpreader(calm: SpreadSimulation.calm)
    private var machine = SimulatedGate()
    /// The gates of crashed processes whose guards did not remove the addresses. These stay open until they expire.
    private var remains: [SimulatedGate] = []
    private var keeper: VirtualIPManager?
    private(set) var durable: RecoveredState
    private var deserted: Set<IPAddress> = []
    /// Increases whenever consensus starts or stops on this node, which identifies stale events.
    private(set) var boot = 0
    /// The core's seed, which is also the boot ID under which the node borrows addresses.
    private(set) var seed: UInt64 = 0
    private(set) var lastLease: Lease?
    private(set) var lastShare = AddressShare.all
    private(set) var deadline = Instant.distantFuture
    private(set) var resigns = false
    /// The term of a surrendered lease that cannot be reported as released until all addresses are removed.
    private var surrendered: Term?
    private let addresses: [IPAddress]
    var process = ProcessState.none
    var pauses = false
    /// The time since which the node has been unable to hold addresses, or nil if it can hold them.
    var unableSince: UInt64?
    /// The peers that told this leader that they cannot hold addresses and still cannot, with the term of each report.
    var unable: [NodeID: Term] = [:]
    var proposals: UInt64 = 0
    var wakes = 0
    var diskFreeAt: UInt64 = 0
    var waiting: [SpreadSimulation.Event] = []

    init(_ id: NodeID, _ founders: Membership, _ addresses: [IPAddress], start: UInt64, _ rate: UInt64) {
        self.id = id
        self.addresses = addresses
        clockStart = start
        self.rate = rate
        durable = RecoveredState(foundingMembership: founders)
        core = Raft(RaftSettings(id: id, timing: SpreadSimulation.timing, seed: 0), recovered: durable, at: .zero)
    }

    var isUp: Bool { process == .runs || process == .stopped }

    func now(at time: UInt64) -> Instant { Instant(nanoseconds: clockStart + time * rate / 1_000_000) }

    func time(of instant: Instant) -> UInt64 {
        guard instant.nanoseconds > clockStart else { return 0 }
        let (product, overflow) = (instant.nanoseconds - clockStart).multipliedReportingOverflow(by: 1_000_000)
        return overflow ? .max / 2 : (product + rate - 1) / rate
    }

    func answers(on address: IPAddress, at time: UInt64) -> Bool {
        let now = now(at: time)
        return ([machine] + remains).contains { $0.ends[address].map { now < $0 } ?? false }
    }

    // MARK: Processes

    /// Starts a new process. `initialLoans` is the state in the snapshot on disk.
    mutating func start(seed: UInt64, knowing known: AddressLoanTable, at time: UInt64) {
        // The new process's guard removes any addresses that an earlier process left.
        remains = []
        machine = SimulatedGate()
        keeper = VirtualIPManager(provider: machine)
        keeper?.configure(addresses: addresses, ports: [])
        begin(seed: seed, knowing: known, continuing: nil, at: time)
    }

    /// Starts a process that replaces the previous one and keeps its guard.
    mutating func succeed(seed: UInt64, knowing known: AddressLoanTable, continuing: RaftResumeState?, at time: UInt64) {
        begin(seed: seed, knowing: known, continuing: continuing, at: time)
        if continuing != nil { self.seed = core.status.lending.boot }
    }

    private mutating func begin(seed: UInt64, knowing known: AddressLoanTable, continuing: RaftResumeState?, at time: UInt64) {
        self.seed = seed
        boot += 1
        process = .runs
        pauses = false
        unable = [:]
        loans = known
        spreading = AddressSpreader(calm: SpreadSimulation.calm)
        deserted = []
        surrendered = nil
        core = Raft(
            RaftSettings(id: id, timing: SpreadSimulation.timing, limits: SpreadSimulation.limits, seed: seed),
            recovered: durable, continuing: continuing, at: now(at: time))
        if let snapshot = durable.snapshot { core.applied(through: snapshot.index, at: now(at: time)) }
    }

    /// Stops consensus in this process, so that a new process can take over.
    mutating func suspend() {
        process = .isReplaced
        boot += 1
        waiting = []
    }

    mutating func crash() {
        process = .none
        boot += 1
        waiting = []
    }

    /// Simulates the death of the guard as well: the kernel keeps the addresses open until they expire.
    mutating func orphan() {
        let left = SimulatedGate()
        for (address, end) in machine.ends { left.claim(address, until: end) }
        remains.append(left)
        machine.clear()
        keeper = nil
    }

    /// Removes the addresses of a crashed process. Returns false if a newer process has already done so.
    mutating func releaseAll(of seed: UInt64) -> Bool {
        guard self.seed == seed, process == .none else { return false }
        machine.clear()
        return true
    }

    // MARK: Disk and state

    mutating func keep(_ ticket: WriteTicket) {
        if let hardState = ticket.hardState { durable.hardState = hardState }
        if let snapshot = ticket.snapshot {
            durable.snapshot = snapshot
            durable.entries = []
        }
        if let first = ticket.entries.first {
            durable.entries.removeAll { $0.index >= first.index }
            durable.entries += ticket.entries
        }
    }

    mutating func keep(_ snapshot: RaftSnapshot, at time: UInt64) {
        durable.snapshot = snapshot
        durable.entries.removeAll { $0.index <= snapshot.index }
        core.snapshotTaken(snapshot, at: now(at: time))
    }

    mutating func apply(_ change: AddressLoanChange, appendedIn term: Term) {
        if change.term == term { _ = loans.apply(change) }
    }

    mutating func restore(_ state: AddressLoanTable) { loans = state }

    // MARK: Turns

    mutating func jam(_ isJammed: Bool) { machine.isJammed = isJammed }

    mutating func surrender(_ term: Term, at time: UInt64) {
        _ = keeper?.turn(now: now(at: time), lease: nil)
        surrendered = term
        confirmSurrender(at: time)
    }

    private mutating func confirmSurrender(at time: UInt64) {
        guard let term = surrendered, keeper?.isClear == true else { return }
        surrendered = nil
        core.leaseWithdrawn(term, at: now(at: time))
    }

    /// Does the host's work at the end of a turn and returns the loan changes to propose.
    mutating func turn(at time: UInt64) -> [AddressLoanChange] {
        let now = now(at: time)
        guard let keeper else { return [] }
        let plan = spreading.turn(
            AddressSpreader.Conditions(
                now: now, raft: core.status, addresses: addresses, isSpread: true, loans: loans.all,
                occupied: keeper.occupied, deserted: deserted, isAble: unableSince == nil, pauses: pauses))
        let turn = keeper.turn(now: now, lease: plan.lease, share: plan.share)
        confirmSurrender(at: time)
        deserted = plan.departing
        lastLease = plan.lease
        lastShare = plan.share
        resigns = turn.resignation != nil && core.role == .leader
        deadline = min(plan.deadline, turn.nextDeadline)
        if !plan.departing.isEmpty { deadline = min(deadline, now + .milliseconds(1)) }
        core.lend(plan.lent, long: plan.long, at: now)
        core.borrow(plan.wish, at: now)
        return plan.changes
    }

    /// Returns whether everything that this node holds and lends stays valid long enough for a new process to take
    /// over.
    func outlastsPause(at time: UInt64) -> Bool {
        let raft = core.status
        let least = now(at: time) + SpreadSimulation.timing.pause / 2
        guard raft.role == .leader else {
            return raft.borrowed.map { $0.rights.isEmpty || $0.validUntil > least } ?? true
        }
        return (raft.pauseEnd ?? .zero) > least && raft.peers.allSatisfy { $0.granted.isEmpty || $0.hasLongGrant }
    }
}
