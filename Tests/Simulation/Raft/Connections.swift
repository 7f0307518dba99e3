import Posix
import Raft

/// Plays the transport's part in `DataStanding`: a process hears another only once it has admitted its introduction.
extension Simulation {
    /// A connection from one process to another.
    struct Dial {
        var from: (node: NodeID, boot: Int)
        var to: (node: NodeID, boot: Int)
    }

    private static let refusalBackoff: UInt64 = 1_000_000_000

    mutating func connect(_ nodeIndex: Int) {
        let local = (nodes[nodeIndex].id, nodes[nodeIndex].boot)
        for other in nodes where other.isUp && other.id != local.0 {
            for dial in [Dial(from: local, to: (other.id, other.boot)), Dial(from: (other.id, other.boot), to: local)] {
                let delay = draw(isInjectingFaults ? plan.reconnectDelay : SimulationPlan.healthyReconnectDelay)
                queue.schedule(.dial(dial), at: time + delay)
            }
        }
        queue.schedule(.reviewStanding(local.0, boot: local.1), at: time)
    }

    func isAdmitted(_ sender: NodeID, by receiver: NodeID) -> Bool {
        nodes[receiver.nodeIndex].admittedBoots[sender] == nodes[sender.nodeIndex].boot
    }

    mutating func handle(_ dial: Dial) {
        let (sender, receiver) = (nodes[dial.from.node.nodeIndex], nodes[dial.to.node.nodeIndex])
        guard sender.isUp, sender.boot == dial.from.boot else { return }
        guard receiver.isUp, receiver.boot == dial.to.boot else {
            // The next process of the receiver may have refused it already.
            if !receiver.isUp { sender.setRefusal(false, by: receiver.id) }
            return
        }
        guard sender.isRunning, receiver.isRunning, network.delivers(from: sender.id, to: receiver.id) else {
            return queue.schedule(.dial(dial), at: time + draw(1_000_000...5_000_000))
        }
        var introduction = sender.core.introduction(starts: sender.stored.starts)
        if sender.isReleased || receiver.isReleased { introduction.removeWhatReleaseLacks() }
        let now = now(receiver.id.nodeIndex)
        let isAdmitted = receiver.core.admits(sender.id, incarnation: 1, introduction, at: now)
        sender.setRefusal(!isAdmitted, by: receiver.id)
        if isAdmitted {
            receiver.admittedBoots[sender.id] = sender.boot
            receiver.core.handleIntroduction(introduction, of: sender.id, at: now)
            if chance(900) { receiver.stored.peerStarts = receiver.core.standing.peerStarts }
        } else {
            coverage[.refusals] += 1
            queue.schedule(.dial(dial), at: time + Self.refusalBackoff)
        }
        trace.line(at: time, "\(receiver.id) \(isAdmitted ? "admits" : "refuses") \(sender.id) at \(sender.core.last)")
        turn(sender.id.nodeIndex)
        turn(receiver.id.nodeIndex)
    }

    /// Stands for the periodic work of the consensus loop, and for the control thread that stores the record.
    mutating func reviewStanding(_ nodeIndex: Int, boot: Int) {
        let node = nodes[nodeIndex]
        guard node.isUp, node.boot == boot else { return }
        queue.schedule(.reviewStanding(node.id, boot: boot), at: time + draw(50_000_000...250_000_000))
        guard node.isRunning else { return }
        node.stored.standing = node.core.standing.record
        if chance(250) { node.core.recordPeerCommits() }
        if chance(100) { node.stored.peerStarts = node.core.standing.peerStarts }
        if let (query, leader) = node.core.reviewStanding(at: now(nodeIndex)) { send(query, from: node.id, to: leader) }
        turn(nodeIndex)
    }

    mutating func deliver(_ message: LogComparisonMessage, from sender: NodeID, to receiver: NodeID) {
        let node = nodes[receiver.nodeIndex]
        guard node.isRunning else { return }
        coverage[.logComparisons] += 1
        if let reply = node.core.handle(message, from: sender) { send(reply, from: receiver, to: sender) }
        turn(receiver.nodeIndex)
    }

    private mutating func send(_ message: LogComparisonMessage, from sender: NodeID, to receiver: NodeID) {
        guard isAdmitted(sender, by: receiver), network.delivers(from: sender, to: receiver) else { return }
        queue.schedule(.compare(message, from: sender, to: receiver), at: time + draw(plan.delay))
    }
}
