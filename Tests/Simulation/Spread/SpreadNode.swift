import Posix
import Raft
import VirtualIP

/// A simulated kernel gate that keeps each address open until its expiry time, regardless of what the processes do.
final class SimulatedGate: VirtualIPProvider {
    private(set) var expiries: [IPAddress: Instant] = [:]
    /// If true, releasing an address that is held fails.
    var failsReleases = false

    var fence: VirtualIPFenceKind { .kernel }
    var hasCarrier: Bool { true }
    func configure(addresses: [IPAddress], ports: [UInt16]) {}
    func claim(_ address: IPAddress, until end: Instant) { expiries[address] = end }
    func extend(_ held: [IPAddress], until end: Instant) -> Bool {
        for address in held { expiries[address] = end }
        return true
    }
    func announce(_ address: IPAddress) {}
    func blockIngress(_ hold: IngressBlockLevel, for addresses: [IPAddress]) {}
    func release(_ address: IPAddress) throws(VirtualIPError) {
        if failsReleases && expiries[address] != nil { throw VirtualIPError("jammed", hint: "wait") }
        expiries[address] = nil
    }
    func lostAddresses(among held: [IPAddress]) -> [IPAddress] { [] }
    func clear() { expiries = [:] }
}

/// A simulated gateway node, including the state that outlives its process.
struct SpreadNode {
    enum ProcessState: Equatable {
        case none, running, stopped
        /// The old process has stopped consensus permanently, and the new one has not started it yet.
        case beingReplaced
    }

    let id: NodeID
    private let clockStart: UInt64
    /// The local nanoseconds that pass per million true nanoseconds.
    private let rate: UInt64

    var core: Raft
    private(set) var loans = VirtualIPLoanTable()
    private var spreader = VirtualIPSpreader(stablePeriod: SpreadSimulation.stablePeriod)
    private var gate = SimulatedGate()
    /// The gates of crashed processes whose guards did not remove the addresses. These stay open until they expire.
    private var orphanedGates: [SimulatedGate] = []
    private var manager: VirtualIPClaimDriver?
    private(set) var durable: RecoveredRaftState
    private var evacuated: Set<IPAddress> = []
    /// Increases whenever consensus starts or stops on this node, which identifies stale events.
    private(set) var boot = 0
    /// The core's seed, which is also the boot ID under which the node borrows addresses.
    private(set) var seed: UInt64 = 0
    private(set) var lastLease: LeaderLease?
    private(set) var lastShare = VirtualIPsToHold.all
    private(set) var deadline = Instant.distantFuture
    private(set) var resigns = false
    /// The term of a surrendered lease that cannot be reported as released until all addresses are removed.
    private var surrenderedTerm: Term?
    private let addresses: [IPAddress]
    var process = ProcessState.none
    var isUpgrading = false
    /// The time since which the node has been unable to hold addresses, or nil if it can hold them.
    var unableSince: UInt64?
    /// The peers that told this leader that they cannot hold addresses and still cannot, with the term of each report.
    var unable: [NodeID: Term] = [:]
    var proposals: UInt64 = 0
    var wakeGeneration = 0
    var diskFreeAt: UInt64 = 0
    var deferredEvents: [SpreadSimulation.Event] = []

    init(_ id: NodeID, _ initialMembership: Membership, _ addresses: [IPAddress], start: UInt64, _ rate: UInt64) {
        self.id = id
        self.addresses = addresses
        clockStart = start
        self.rate = rate
        durable = RecoveredRaftState(initialMembership: initialMembership)
        core = Raft(RaftSettings(id: id, timing: SpreadSimulation.timing, seed: 0), recovered: durable, at: .zero)
    }

    var isUp: Bool { process == .running || process == .stopped }

    func now(at time: UInt64) -> Instant { Instant(nanoseconds: clockStart + time * rate / 1_000_000) }

    func time(of instant: Instant) -> UInt64 {
        guard instant.nanoseconds > clockStart else { return 0 }
        let (product, overflow) = (instant.nanoseconds - clockStart).multipliedReportingOverflow(by: 1_000_000)
        return overflow ? .max / 2 : (product + rate - 1) / rate
    }

    func answers(on address: IPAddress, at time: UInt64) -> Bool {
        let now = now(at: time)
        return ([gate] + orphanedGates).contains { $0.expiries[address].map { now < $0 } ?? false }
    }

    // MARK: Processes

    /// Starts a new process. `initialLoans` is the state in the snapshot on disk.
    mutating func start(seed: UInt64, loans initialLoans: VirtualIPLoanTable, at time: UInt64) {
        // The new process's guard removes any addresses that an earlier process left.
        orphanedGates = []
        gate = SimulatedGate()
        manager = VirtualIPClaimDriver(provider: gate)
        manager?.configure(addresses: addresses, ports: [])
        startConsensus(seed: seed, loans: initialLoans, resuming: nil, at: time)
    }

    /// Starts a process that replaces the previous one and keeps its guard.
    mutating func startSuccessor(
        seed: UInt64, loans initialLoans: VirtualIPLoanTable, resuming: RaftResumeState?, at time: UInt64
    ) {
        startConsensus(seed: seed, loans: initialLoans, resuming: resuming, at: time)
        if resuming != nil { self.seed = core.status.lending.boot }
    }

    private mutating func startConsensus(
        seed: UInt64, loans initialLoans: VirtualIPLoanTable, resuming: RaftResumeState?, at time: UInt64
    ) {
        self.seed = seed
        boot += 1
        process = .running
        isUpgrading = false
        unable = [:]
        loans = initialLoans
        spreader = VirtualIPSpreader(stablePeriod: SpreadSimulation.stablePeriod)
        evacuated = []
        surrenderedTerm = nil
        core = Raft(
            RaftSettings(id: id, timing: SpreadSimulation.timing, limits: SpreadSimulation.limits, seed: seed),
            recovered: durable, resuming: resuming, at: now(at: time))
        if let snapshot = durable.snapshot { core.didApply(through: snapshot.index, at: now(at: time)) }
    }

    /// Stops consensus in this process, so that a new process can take over.
    mutating func suspend() {
        process = .beingReplaced
        boot += 1
        deferredEvents = []
    }

    mutating func crash() {
        process = .none
        boot += 1
        deferredEvents = []
    }

    /// Simulates the death of the guard as well: the kernel keeps the addresses open until they expire.
    mutating func orphan() {
        let orphaned = SimulatedGate()
        for (address, end) in gate.expiries { orphaned.claim(address, until: end) }
        orphanedGates.append(orphaned)
        gate.clear()
        manager = nil
    }

    /// Removes the addresses of a crashed process. Returns false if a newer process has already done so.
    mutating func releaseAll(of seed: UInt64) -> Bool {
        guard self.seed == seed, process == .none else { return false }
        gate.clear()
        return true
    }

    // MARK: Disk and state

    mutating func persist(_ ticket: RaftDiskWrite) {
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

    mutating func persist(_ snapshot: RaftSnapshot, at time: UInt64) {
        durable.snapshot = snapshot
        durable.entries.removeAll { $0.index <= snapshot.index }
        core.didTakeSnapshot(snapshot, at: now(at: time))
    }

    mutating func apply(_ change: VirtualIPLoanChange, appendedIn term: Term) {
        if change.term == term { _ = loans.apply(change) }
    }

    mutating func restore(_ state: VirtualIPLoanTable) { loans = state }

    // MARK: Turns

    mutating func setFailsReleases(_ failsReleases: Bool) { gate.failsReleases = failsReleases }

    mutating func surrender(_ term: Term, at time: UInt64) {
        _ = manager?.turn(now: now(at: time), lease: nil)
        surrenderedTerm = term
        confirmSurrender(at: time)
    }

    private mutating func confirmSurrender(at time: UInt64) {
        guard let term = surrenderedTerm, manager?.isClear == true else { return }
        surrenderedTerm = nil
        core.didWithdrawLease(term, at: now(at: time))
    }

    /// Does the host's work at the end of a turn and returns the loan changes to propose.
    mutating func turn(at time: UInt64) -> [VirtualIPLoanChange] {
        let now = now(at: time)
        guard let manager else { return [] }
        let decision = spreader.turn(
            VirtualIPSpreader.Conditions(
                now: now, raft: core.status, addresses: addresses, isSpread: true, loans: loans.all,
                occupied: manager.occupied, evacuated: evacuated, canHold: unableSince == nil, isUpgrading: isUpgrading)
        )
        let turn = manager.turn(now: now, lease: decision.lease, share: decision.share)
        confirmSurrender(at: time)
        evacuated = decision.departing
        lastLease = decision.lease
        lastShare = decision.share
        resigns = turn.resignation != nil && core.role == .leader
        deadline = min(decision.deadline, turn.nextDeadline)
        if !decision.departing.isEmpty { deadline = min(deadline, now + .milliseconds(1)) }
        core.lend(decision.lent, longGrantees: decision.longGrantees, at: now)
        core.borrow(decision.request, at: now)
        return decision.changes
    }

    /// Returns whether everything that this node holds and lends stays valid long enough for a new process to take
    /// over.
    func outlastsPause(at time: UInt64) -> Bool {
        let raft = core.status
        let minExpiry = now(at: time) + SpreadSimulation.timing.longLeaseDuration / 2
        guard raft.role == .leader else {
            return raft.borrowed.map { $0.resources.isEmpty || $0.validUntil > minExpiry } ?? true
        }
        return (raft.longLeaseEnd ?? .zero) > minExpiry
            && raft.peers.allSatisfy { $0.granted.isEmpty || $0.hasLongGrant }
    }
}
