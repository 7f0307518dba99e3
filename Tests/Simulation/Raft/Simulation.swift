import Posix
import Raft

/// A deterministic, single-threaded simulation of a cluster of real Raft cores. The network, disks, clocks, processes
/// and clients are simulated, and two runs of the same plan are identical.
package struct Simulation {
    enum Event {
        case deliver(RaftMessage, from: NodeID, to: NodeID)
        /// The core's deadline has arrived, or a deferred turn is due.
        case wake(NodeID, boot: Int, number: Int)
        case written(NodeID, boot: Int)
        case snapshotWritten(NodeID, boot: Int)
        case dial(Dial)
        case reviewStanding(NodeID, boot: Int)
        case compare(LogComparisonMessage, from: NodeID, to: NodeID)
        case snapshotMachine(NodeID)
        case checkRecovery
        case crash(NodeID, boot: Int, SimulatedDisk.CrashKind)
        case restart(NodeID)
        /// A new process replaces the node's current one.
        case replace(NodeID, boot: Int)
        case resume(NodeID)
        case detectProcessExit(of: NodeID, by: NodeID, boot: Int)
        case withdrawLease(Term, NodeID, boot: Int)
        case storageOutage
        /// The node tests its disk, and tries to recover if that has failed.
        case checkDisk(NodeID, boot: Int)
        case fault
        case heal
        /// A client issues its next read or write.
        case clientOperation
        case propose(ProposalID, RegisterCommand)
        case read(LinearizableReadID, at: NodeID, boot: Int)
        case endOfFaults
    }

    /// The result and coverage of one run.
    package struct Outcome: Sendable {
        package var seed: UInt64
        /// A description of the violated invariant, or nil if the run passed.
        package var violation: String?
        /// A hash of the run's states, which is equal for identical runs.
        package var fingerprint: UInt64
        package var coverage: SimulationCoverage
        /// The most recent events, if the run was recorded.
        package var transcript: [String]
    }

    let plan: SimulationPlan
    var random: RandomSource
    /// The true time, in nanoseconds since the start of the simulation.
    var time: UInt64 = 0
    var queue = EventQueue<Event>()
    var nodes: [SimulatedNode]
    var network: SimulatedNetwork
    var clients: SimulatedClients
    var invariants = InvariantChecker()
    var trace: SimulationTrace
    var coverage = SimulationCoverage()
    var isInjectingFaults = true
    var revert = Revert()
    /// The true time at which the run ends.
    var end: UInt64

    package init(_ plan: SimulationPlan, recording: Bool = false) {
        self.plan = plan
        end = plan.faultDuration.count + plan.recoveryDuration.count
        random = RandomSource(seed: plan.seed ^ 0x5EED)
        let initialMembership = Membership(voters: (1...UInt64(plan.nodeCount)).map { NodeID($0) })
        nodes = []
        for number in 1...UInt64(plan.nodeCount) {
            let drift = Int(random.next() % 20_001) - 10_000
            let start = 1_000_000_000 + random.next() % 1_000_000_000
            let clock = SimulatedClock(start: start, driftPartsPerMillion: drift)
            nodes.append(
                SimulatedNode(id: NodeID(number), clock: clock, initialMembership: initialMembership, plan: plan))
        }
        network = SimulatedNetwork(nodeCount: plan.nodeCount)
        clients = SimulatedClients(keyCount: plan.keyCount)
        trace = SimulationTrace(isRecording: recording)
    }

    /// Runs the plan for a seed. If the run fails, it is repeated to record a transcript.
    package static func outcome(ofSeed seed: UInt64, hasRevert: Bool = false) -> Outcome {
        let plan = SimulationPlan(seed: seed, hasRevert: hasRevert)
        var simulation = Simulation(plan)
        let outcome = simulation.run()
        guard outcome.violation != nil else { return outcome }
        var recorded = Simulation(plan, recording: true)
        return recorded.run()
    }

    /// Runs the plan to its end or until an invariant is violated.
    package mutating func run() -> Outcome {
        for nodeIndex in nodes.indices { start(nodeIndex) }
        queue.schedule(.clientOperation, at: draw(plan.operationInterval))
        queue.schedule(.fault, at: draw(plan.faultInterval))
        if plan.hasStorageOutage { queue.schedule(.storageOutage, at: draw(100_000_000...600_000_000)) }
        queue.schedule(.endOfFaults, at: plan.faultDuration.count)
        for node in nodes where plan.hasRevert {
            queue.schedule(.snapshotMachine(node.id), at: draw(200_000_000...plan.faultDuration.count - 1))
        }
        while let (time, event) = queue.next(), time <= end, invariants.violation == nil {
            self.time = max(self.time, time)
            coverage[.steps] += 1
            handle(event)
        }
        if invariants.violation == nil, !plan.hasRevert { checkConvergence() }
        if invariants.violation == nil, !plan.hasRevert { invariants.violation = clients.history.violation() }
        return Outcome(
            seed: plan.seed, violation: invariants.violation, fingerprint: trace.fingerprint, coverage: coverage,
            transcript: trace.lines)
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .deliver(let message, let sender, let receiver): deliver(message, from: sender, to: receiver)
        case .wake(let node, let boot, let number): wake(node.nodeIndex, boot: boot, number: number)
        case .written(let node, let boot): finishWrite(node.nodeIndex, boot: boot)
        case .snapshotWritten(let node, let boot): finishSnapshot(node.nodeIndex, boot: boot)
        case .crash(let node, let boot, let kind): if nodes[node.nodeIndex].boot == boot { crash(node.nodeIndex, kind) }
        case .restart(let node):
            let machine = nodes[node.nodeIndex]
            if !machine.isUp, !machine.isLost, time >= machine.offUntil { start(node.nodeIndex) }
        case .dial(let dial): handle(dial)
        case .reviewStanding(let node, let boot): reviewStanding(node.nodeIndex, boot: boot)
        case .compare(let message, let sender, let receiver): deliver(message, from: sender, to: receiver)
        case .snapshotMachine(let node): takeMachineSnapshot(node.nodeIndex)
        case .checkRecovery: checkRecovery()
        case .replace(let node, let boot): replaceProcess(node.nodeIndex, boot: boot)
        case .resume(let node): resume(node.nodeIndex)
        case .detectProcessExit(let dead, let node, let boot):
            detectProcessExit(of: dead, at: node.nodeIndex, boot: boot)
        case .withdrawLease(let term, let node, let boot): withdrawLease(of: term, at: node.nodeIndex, boot: boot)
        case .fault: if isInjectingFaults { injectFault() }
        case .storageOutage: beginStorageOutage()
        case .checkDisk(let node, let boot): checkDisk(node.nodeIndex, boot: boot)
        case .heal: network.heal()
        case .clientOperation: issueClientOperation()
        case .propose(let id, let command): propose(id, command, at: id.node.nodeIndex)
        case .read(let id, let node, let boot): read(id, at: node.nodeIndex, boot: boot)
        case .endOfFaults: if plan.hasRevert { revertMachines() } else { endFaults() }
        }
    }

    mutating func draw(_ range: ClosedRange<UInt64>) -> UInt64 {
        range.lowerBound + random.next() % (range.upperBound - range.lowerBound + 1)
    }

    mutating func chance(_ thousandths: Int) -> Bool { random.next() % 1000 < UInt64(thousandths) }

    mutating func pickNode() -> Int { Int(random.next() % UInt64(nodes.count)) }
}

extension NodeID {
    /// The zero-based index of this node in the simulation's arrays.
    var nodeIndex: Int { Int(number) - 1 }
}
