import Posix
import Raft

/// The pending operations of the simulated clients, and the history of completed ones.
struct SimulatedClients {
    struct PendingWrite {
        var command: RegisterCommand
        var begin: UInt64
    }

    struct PendingRead {
        var key: Int
        var begin: UInt64
    }

    let keyCount: Int
    var writes: [ProposalID: PendingWrite] = [:]
    var reads: [LinearizableReadID: PendingRead] = [:]
    /// Proposals that failed with an error which guarantees that they are never applied.
    var refused: Set<ProposalID> = []
    var history = RegisterHistory()
    var issuedCount: UInt64 = 0

    init(keyCount: Int) { self.keyCount = keyCount }

    mutating func endWrite(_ id: ProposalID, at end: UInt64) -> Bool {
        guard let write = writes.removeValue(forKey: id) else { return false }
        let command = write.command
        history.add(.init(.write, key: command.key, value: command.value, begin: write.begin, end: end))
        return true
    }

    /// Marks the pending writes at `node` as having an unknown outcome. If `node` is nil, this applies to all nodes and
    /// also drops the pending reads.
    mutating func abandonPending(at node: NodeID?) {
        for id in writes.keys.filter({ node == nil || $0.node == node }) { _ = endWrite(id, at: .max) }
        if node == nil { reads = [:] }
    }
}

/// Simulates clients that read and write at random nodes.
extension Simulation {
    mutating func issueClientOperation() {
        let interval = draw(isInjectingFaults ? plan.operationInterval : SimulationPlan.recoveryOperationInterval)
        if plan.hasRevert || time + plan.quietDuration < end { queue.schedule(.clientOperation, at: time + interval) }
        let nodeIndex = pickNode()
        guard nodes[nodeIndex].isUp else { return }
        clients.issuedCount += 1
        let boot = nodes[nodeIndex].boot
        let key = Int(random.next() % UInt64(plan.keyCount))
        if chance(500) {
            let id = ProposalID(node: nodes[nodeIndex].id, boot: UInt64(boot), sequence: clients.issuedCount)
            let padding = chance(plan.paddingRate) ? SimulationPlan.paddingBytes : 0
            let command = RegisterCommand(key: key, value: clients.issuedCount, padding: padding)
            clients.writes[id] = SimulatedClients.PendingWrite(command: command, begin: time)
            propose(id, command, at: nodeIndex)
        } else {
            let id = LinearizableReadID(boot: UInt64(boot), sequence: clients.issuedCount)
            clients.reads[id] = SimulatedClients.PendingRead(key: key, begin: time)
            read(id, at: nodeIndex, boot: boot)
        }
    }

    mutating func propose(_ id: ProposalID, _ command: RegisterCommand, at nodeIndex: Int) {
        guard nodes[nodeIndex].isUp, UInt64(nodes[nodeIndex].boot) == id.boot else { return }
        guard !nodes[nodeIndex].isPaused else { return nodes[nodeIndex].deferredEvents.append(.propose(id, command)) }
        trace.line(at: time, "\(nodes[nodeIndex].id) proposes r\(command.key) = \(command.value)")
        nodes[nodeIndex].core.propose(id, command.encoded, at: now(nodeIndex))
        turn(nodeIndex)
    }

    mutating func read(_ id: LinearizableReadID, at nodeIndex: Int, boot: Int) {
        guard nodes[nodeIndex].isUp, nodes[nodeIndex].boot == boot else { return }
        guard !nodes[nodeIndex].isPaused else {
            return nodes[nodeIndex].deferredEvents.append(.read(id, at: nodes[nodeIndex].id, boot: boot))
        }
        trace.line(at: time, "\(nodes[nodeIndex].id) asks to read \(id)")
        nodes[nodeIndex].core.read(id, at: now(nodeIndex))
        turn(nodeIndex)
    }

    /// Handles an applied command. The write completes only if the process that proposed it is the one that applied it.
    mutating func finishWrite(_ id: ProposalID, at nodeIndex: Int) {
        if clients.refused.contains(id) { invariants.fail("\(id) was refused, and applied all the same") }
        guard id.node == nodes[nodeIndex].id, id.boot == UInt64(nodes[nodeIndex].boot) else { return }
        if clients.endWrite(id, at: time) { coverage[.writes] += 1 }
    }

    mutating func completeClientOperations(_ ready: RaftReady, at nodeIndex: Int) {
        for served in ready.servedReads {
            guard let read = clients.reads.removeValue(forKey: served.id) else { continue }
            let value = nodes[nodeIndex].machine.registers[read.key]
            trace.line(at: time, "\(nodes[nodeIndex].id) reads r\(read.key) = \(value) (\(served.id))")
            clients.history.add(.init(.read, key: read.key, value: value, begin: read.begin, end: time))
            coverage[.reads] += 1
        }
        for failed in ready.failedReads { clients.reads[failed.id] = nil }
        for failed in ready.failedProposals {
            switch failed.reason {
            case .superseded: _ = clients.endWrite(failed.id, at: .max)
            case .notLeader, .overloaded, .diskFull, .storageFailed, .tooLarge, .handingOver:
                clients.writes[failed.id] = nil
                clients.refused.insert(failed.id)
            }
        }
    }
}
