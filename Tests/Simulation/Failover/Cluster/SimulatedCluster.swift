import Posix
import Raft
import Simulation
import VirtualIP

/// A deterministic, single-threaded simulation of a cluster with virtual addresses. It runs the real Raft core,
/// `AddressOwnership`, `Departure`, `ConnectionForwarding`, claim driver, and tables of imported connections and of records. The network,
/// disks, clocks, kernels, workers and clients are models. A scenario injects faults and adds invariants.
final class SimulatedCluster {
    struct Options {
        var voters = 3
        /// The machines that start outside the cluster.
        var spares = 0
        var addresses = 1
        var isSpread = false
        var holdsWithoutQuorum = false
        var isAnycast = false
        var fence = VirtualIPFenceKind.kernel
        var migratesConnections = true
        var forwardsConnections = false
        var timing = RaftTiming.lan
        /// The nodes without `adaptsLease`, which make promises but neither renew the long lease nor wait longer for votes.
        var fixedLeaseNodes: Set<NodeID> = []
        /// The nodes that stand for 0.4.0, which knows no steps of the long lease.
        var releasedNodes: Set<NodeID> = []
        /// The spreader's stable period and the backoff after a resignation, shortened so that a run has many loans.
        let stablePeriod = Nanoseconds.milliseconds(100)
        /// The largest difference between a clock's rate and true time, in parts per million.
        var clockDrift: UInt64 = 10_000
        /// Replaces the random drift with each machine's nanoseconds per million true ones.
        var clockRates: [UInt64]?
        var diskDelay = Nanoseconds.microseconds(100)...Nanoseconds.milliseconds(3)
        /// Whether a node sees its connection to a peer close as soon as the link is cut.
        var detectsCuts = false
    }

    /// A log entry contains only an index into `commands`, and a snapshot only an index into `states`.
    enum Command {
        case changeLoan(VirtualIPLoanChange)
        case transferLeadership(to: NodeID?)
        case drain(NodeID)
    }

    struct State {
        var loans = VirtualIPLoanTable()
        var drained: Set<NodeID> = []
    }

    /// The points at which a scenario checks its invariants or injects a fault.
    struct Observers {
        var didHandleEvent: (() -> Void)?
        var willSend: ((RaftMessage, _ from: SimulatedGateway) -> Void)?
        var didReceive: ((RaftMessage, _ from: SimulatedMachine, _ by: SimulatedGateway, _ sentAt: Instant) -> Void)?
        var willPropose: ((VirtualIPLoanChange, _ by: SimulatedGateway) -> Void)?
        var didClaim: ((SimulatedMachine) -> Void)?
        var didOfferBatch: ((_ owner: SimulatedMachine, _ holder: SimulatedMachine) -> Void)?
        var didEnterPhase: ((Departure, _ on: SimulatedGateway) -> Void)?
        var willPerform: ((PlannedMove.Action, _ on: SimulatedGateway) -> Void)?
        var willShutDown: ((SimulatedGateway) -> Void)?
    }

    let options: Options
    let addresses: [IPAddress]
    private(set) var machines: [SimulatedMachine] = []
    private(set) var network: SimulatedNetwork!
    var clients: [SimulatedClient] = []
    var commands: [Command] = []
    var states: [State] = []
    var observers = Observers()
    /// The true time, which no node knows.
    private(set) var now = Instant.zero
    private var random: RandomSource
    private var queue = EventQueue<() -> Void>()
    private(set) var report = ScenarioReport()

    init(_ options: Options, random: RandomSource) {
        self.options = options
        self.random = random
        addresses = (0..<options.addresses).map { IPAddress(v4: 0x0a00_0064 + UInt32($0)) }
        network = SimulatedNetwork(self)
        let voters = (1...options.voters).map { NodeID(UInt64($0)) }
        machines = (0..<options.voters + options.spares).map { index in
            SimulatedMachine(self, index: index, Membership(voters: index < options.voters ? voters : []))
        }
    }

    var gateways: [SimulatedGateway] { machines.compactMap(\.gateway) }

    var leader: SimulatedGateway? { gateways.first { $0.core.lease?.isHeld(at: $0.machine.now) == true } }

    func machine(_ id: NodeID) -> SimulatedMachine { machines[Int(id.number) - 1] }

    func holders(of address: IPAddress) -> [SimulatedMachine] { machines.filter { $0.gate.answers(for: address) } }

    var areAllAddressesHeld: Bool { addresses.allSatisfy { !holders(of: $0).isEmpty } }

    var isLeaseShort: Bool {
        leader != nil && gateways.allSatisfy { $0.core.hardState.promisedTerm == .zero }
    }

    // MARK: Events

    func schedule(at time: Instant, _ work: @escaping () -> Void) {
        queue.schedule(work, at: max(time.nanoseconds, now.nanoseconds + 1))
    }

    func schedule(after delay: Nanoseconds, _ work: @escaping () -> Void) { schedule(at: now + delay, work) }

    func schedule(in delay: ClosedRange<Nanoseconds>, _ work: @escaping () -> Void) {
        schedule(after: draw(delay), work)
    }

    /// Stops early at a violation, or once `condition` holds. Returns whether it holds.
    @discardableResult
    func run(for duration: Nanoseconds, until condition: () -> Bool = { false }) -> Bool {
        let end = now + duration
        schedule(at: end) {}
        while report.violation == nil, now < end, !condition(), let (time, work) = queue.next() {
            now = Instant(nanoseconds: time)
            work()
            observers.didHandleEvent?()
        }
        return condition()
    }

    /// Fails unless `condition` comes to hold in time.
    func expect(_ step: String, within limit: Nanoseconds = .seconds(20), _ condition: () -> Bool) {
        if !run(for: limit, until: condition) { fail("\(limit) have passed before \(step)") }
    }

    /// Breaks the reference cycles through closures, and returns the result.
    func finish() -> ScenarioReport {
        for machine in machines { machine.stopThreads() }
        (queue, observers) = (EventQueue(), Observers())
        return report
    }

    // MARK: Randomness

    func draw() -> UInt64 { random.next() }

    func draw(_ range: ClosedRange<Nanoseconds>) -> Nanoseconds {
        range.lowerBound + Nanoseconds(draw() % ((range.upperBound - range.lowerBound).count + 1))
    }

    func chance(_ thousandths: Int) -> Bool { draw() % 1000 < UInt64(thousandths) }

    func choose<Element>(_ elements: [Element]) -> Element { random.choose(elements) }

    // MARK: Results

    func count(_ name: String) { report.counts[name, default: 0] += 1 }

    func trace(_ line: String) {
        if report.transcript.count > 4000 { report.transcript.removeFirst(2000) }
        report.transcript.append("\(now.nanoseconds / 1000) \(line)")
    }

    func fail(_ violation: String) { report.violation = report.violation ?? violation }

    var hasPendingClients: Bool { clients.contains(where: \.isPending) }

    /// Call this once every client has had the time to get a response or a reset.
    func checkNoClientHangs() {
        for client in clients {
            count(HangExcuse.checkedClients)
            guard client.isPending else { continue }
            // A client that still retransmits must get a reset, even from a holder without a record.
            if client.state == .waiting, let excuse = client.hangExcuse {
                trace("client \(client.number) hangs because \(excuse.rawValue)")
                count(excuse.countName)
            } else {
                fail("client \(client.number) hangs in the state \(client.state)")
            }
        }
    }

    /// Call this whenever a gate opens. `LoneScenario` checks the limits of holding without a quorum.
    func checkHolders(of address: IPAddress) {
        guard !options.isAnycast, case let holders = holders(of: address), holders.count > 1 else { return }
        if options.holdsWithoutQuorum, holders.count(where: { !$0.gate.isUnderLocalLease }) <= 1 { return }
        fail("two hold \(address): \(holders.map(\.id))")
    }

    /// Call this whenever a machine is granted an address or adopts a connection. Two holders without a quorum may
    /// each serve a copy, as `hold` allows.
    func checkOwners(on machine: SimulatedMachine) {
        guard options.forwardsConnections else { return }
        func serves(_ machine: SimulatedMachine, _ client: SimulatedClient) -> Bool {
            machine.socket(of: client)?.state == .served && machine.serves(client.address)
        }
        for client in clients where client.isOpen && serves(machine, client) && holders(of: client.address).count < 2 {
            guard let other = machines.first(where: { $0 !== machine && serves($0, client) }) else { continue }
            fail("nodes \(machine.id) and \(other.id) both serve client \(client.number)")
        }
    }
}

func microseconds(_ range: ClosedRange<UInt64>) -> ClosedRange<Nanoseconds> {
    .microseconds(range.lowerBound)...(.microseconds(range.upperBound))
}

func milliseconds(_ range: ClosedRange<UInt64>) -> ClosedRange<Nanoseconds> {
    .milliseconds(range.lowerBound)...(.milliseconds(range.upperBound))
}
