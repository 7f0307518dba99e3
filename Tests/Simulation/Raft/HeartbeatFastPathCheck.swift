import Posix
import Raft

/// Checks that the heartbeat fast path produces the same result as the regular path, in any state of the core.
extension Simulation {
    /// Only one heartbeat in this many is compared, because each comparison copies the core.
    private static let samplingInterval: UInt64 = 8

    mutating func comparePaths(of message: RaftMessage, from sender: NodeID, at nodeIndex: Int) {
        let now = now(nodeIndex)
        var fast = nodes[nodeIndex].core
        var expected = RaftReady()
        switch message {
        case .heartbeat(let heartbeat):
            guard heartbeat.stamp.round % Self.samplingInterval == 0, heartbeat.grant == nil,
                let fastReply = fast.handleFastHeartbeat(
                    FastPathHeartbeat(term: heartbeat.term, stamp: heartbeat.stamp, index: heartbeat.commit),
                    from: sender,
                    at: now)
            else { return }
            expected.messages = [OutgoingMessage(to: sender, message: .heartbeatReply(HeartbeatReply(fastReply)))]
        case .heartbeatReply(let reply):
            let fastReply = FastPathHeartbeat(term: reply.term, stamp: reply.stamp, index: reply.matched)
            guard reply.stamp.round % Self.samplingInterval == 0, reply.borrower == nil,
                fast.handleFastReply(fastReply, from: sender, at: now)
            else { return }
        default: return
        }
        compare(fast, expected, at: nodeIndex) { $0.step(message, from: sender, at: now) }
    }

    mutating func compareHeartbeatRound(at nodeIndex: Int) {
        let now = now(nodeIndex)
        guard now.nanoseconds % Self.samplingInterval == 0, nodes[nodeIndex].core.nextDeadline <= now else { return }
        var fast = nodes[nodeIndex].core
        var expected = RaftReady()
        let didSend = fast.sendFastHeartbeats(at: now, under: fast.lease) { heartbeat, peer in
            expected.messages.append(OutgoingMessage(to: peer, message: .heartbeat(Heartbeat(heartbeat))))
        }
        if didSend { compare(fast, expected, at: nodeIndex) { $0.tick(at: now) } }
    }

    /// Runs the regular path and compares it with the fast path's result. Skips a core that has pending output, because
    /// the driver does not use the fast path then.
    private mutating func compare(
        _ fast: Raft, _ expected: RaftReady, at nodeIndex: Int, _ regularPath: (inout Raft) -> Void
    ) {
        var regular = nodes[nodeIndex].core
        // Work that is due only because time has passed is left to the timer, so it must not count as a difference.
        regular.didApply(through: regular.applied, at: now(nodeIndex))
        let before = regular
        guard regular.ready().isEmpty, regular == before else { return }
        coverage[.comparedHeartbeats] += 1
        regularPath(&regular)
        if regular.ready() != expected || regular != fast {
            invariants.fail("\(nodes[nodeIndex].id): a heartbeat came to something else on the short way")
        }
    }
}
