import Posix
import Raft
import VirtualIP

extension LoneSimulation {
    mutating func checkInvariants() {
        for node in nodes.indices {
            nodes[node].answersSince = nodes[node].answers(at: now) ? nodes[node].answersSince ?? now : nil
            if nodes[node].holdsAlone(at: now), now - nodes[node].routerAnsweredAt > .milliseconds(2500) {
                violation = "node \(node + 1) holds alone without its router"
            }
        }
        let holders = nodes.indices.filter { nodes[$0].answersSince != nil }
        if let requiredHolder, !holders.contains(requiredHolder) { violation = "the holder did not go on" }
        guard isEnabled else {
            if holders.count > 1 { violation = "two holders with the default" }
            return
        }
        checkOverlaps(holders)
        checkService(holders)
    }

    private mutating func checkOverlaps(_ holders: [Int]) {
        var current: [Link: Instant] = [:]
        for first in holders where holders.count > 1 {
            for second in neighbours(of: first) where holders.contains(second) {
                let link = Link(from: first, to: second)
                if overlaps[link] == nil { counts["overlaps", default: 0] += 1 }
                let since = overlaps[link] ?? now
                current[link] = since
                if now - since > .seconds(1) { violation = "two holders have heard each other for a second" }
            }
        }
        overlaps = current
    }

    private mutating func checkService(_ holders: [Int]) {
        if holders.count != 1 { lastUnsettled = now }
        if !holders.isEmpty { lastAnswered = now }
        if let holder = holders.first, nodes[holder].hasUplink, let routerTarget, routerTarget != holder,
            now - max(lastUnsettled, lastFault) > .milliseconds(1050)
        {
            violation = "the router points at node \(routerTarget + 1), but node \(holder + 1) holds the address"
        }
        // A leader that was paused may have to wait before it can resign.
        guard now - max(lastAnswered, lastFault) > .seconds(2) else { return }
        let running = nodes.filter { $0.process == .running }
        if running.contains(where: \.hasUplink), !running.contains(where: { $0.core.role == .leader }) {
            violation = "nobody has held the address for 2 s"
        }
    }

    /// A node must find a holder that answered throughout its probes, unless a notice has replaced those.
    mutating func checkClaim(by node: Int) {
        guard nodes[node].holdsAlone(at: now) else { return }
        counts["lone claims", default: 0] += 1
        if !isEnabled { violation = "node \(node + 1) holds alone with the default" }
        guard now - nodes[node].noticeAt > .seconds(1), now - lastFault > .seconds(1) else { return }
        for other in neighbours(of: node) where nodes[other].answers(at: now) {
            guard let since = nodes[other].answersSince, now - since > .milliseconds(600) else { continue }
            violation = "node \(node + 1) took the address from node \(other + 1)"
        }
    }

    mutating func checkMessage(_ message: RaftMessage, from node: Int) {
        guard nodes[node].holdsAlone(at: now) else { return }
        if case .voteReply(let reply) = message, reply.granted { violation = "a lone holder voted for another node" }
        if case .heartbeatReply = message { violation = "a lone holder extended another node's lease" }
    }
}
