import Posix
import Raft
import VirtualIP

extension LoneSimulation {
    /// The holder of two machines must serve without a break while the other dies and returns.
    mutating func loseAndRegainStandby() {
        guard let holder = nodes.firstIndex(where: { $0.answers(at: now) }) else {
            return violation = "nobody holds the address after the start"
        }
        requiredHolder = holder
        nodes[1 - holder].crash()
        advance(by: .seconds(1))
        start(1 - holder)
        advance(by: .milliseconds(300))
        requiredHolder = nil
    }

    /// Lets both sides of a partition hold the address, and then repairs ARP, Raft or both.
    mutating func isolateHolderAndReconnect() {
        guard let holder = nodes.firstIndex(where: { $0.answers(at: now) }) else { return }
        raftCuts = Set(nodes.indices.flatMap { [Link(from: holder, to: $0), Link(from: $0, to: holder)] })
        arpCuts = raftCuts
        lastFault = now
        advance(by: .milliseconds(1200 + UInt64(random.below(300))))
        let repaired = random.below(3)
        if repaired != 0 { arpCuts = [] }
        if repaired != 1 { raftCuts = [] }
        lastFault = now
        advance(by: .seconds(2))
    }

    /// Injects a fault, half of the time at a holder.
    mutating func injectFault() {
        let anyNode = Int(random.below(UInt32(nodes.count)))
        let node = random.below(2) == 0 ? nodes.firstIndex { $0.answers(at: now) } ?? anyNode : anyNode
        let outgoing = nodes.indices.map { Link(from: node, to: $0) }
        let incoming = nodes.indices.map { Link(from: $0, to: node) }
        switch random.below(9) {
        case 0: nodes[node].crash()
        case 1:
            let receivers = nodes.indices.filter { $0 != node && !raftCuts.contains(Link(from: node, to: $0)) }
            for other in receivers where nodes[node].answers(at: now) {
                schedule(.heard(.releaseNotice(nodes[node].id)), for: other)
            }
            nodes[node].crash()
        case 2: if nodes[node].process == .running { nodes[node].process = .stopped }
        case 3: raftCuts.formUnion(random.below(2) == 0 ? outgoing : incoming)
        case 4: raftCuts.formUnion(outgoing + incoming)
        case 5:
            raftCuts.formUnion(outgoing + incoming)
            arpCuts.formUnion(outgoing + incoming)
        case 6: nodes[node].hasUplink = false
        case 7: arpCuts = []
        default: raftCuts = []
        }
    }

    mutating func repair() {
        (raftCuts, arpCuts) = ([], [])
        for node in nodes.indices {
            // The router has given up on an unreachable neighbour, and resolves the address again.
            if !nodes[node].hasUplink { routerTarget = nil }
            nodes[node].hasUplink = true
            if nodes[node].process == .none { start(node) }
            guard nodes[node].process == .stopped else { continue }
            nodes[node].process = .running
            let events = nodes[node].deferredEvents.suffix(50)
            nodes[node].deferredEvents = []
            for event in events { handle(event, at: node) }
        }
    }
}
