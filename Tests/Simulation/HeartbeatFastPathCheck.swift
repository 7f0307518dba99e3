import Posix
import Raft

/// Checks that the heartbeat fast path produces the same result as the regular path, in any state of the core.
extension Simulation {
    /// Only one heartbeat in this many is compared, because each comparison copies the core.
    private static let sampling: UInt64 = 8

    mutating func compareWays(of message: RaftMessage, from sender: NodeID, at position: Int) {
        let now = now(position)
        var short = nodes[position].core
        var expected = Ready()
        switch message {
        case .heartbeat(let heartbeat):
            guard heartbeat.stamp.round % Self.sampling == 0, heartbeat.grant == nil,
                let answer = short.answer(
                    FastPathHeartbeat(term: heartbeat.term, stamp: heartbeat.stamp, index: heartbeat.commit), from: sender,
                    at: now)
            else { return }
            expected.messages = [OutgoingMessage(to: sender, message: .heartbeatReply(HeartbeatReply(answer)))]
        case .heartbeatReply(let reply):
            let answer = FastPathHeartbeat(term: reply.term, stamp: reply.stamp, index: reply.matched)
            guard reply.stamp.round % Self.sampling == 0, reply.borrower == nil,
                short.confirm(answer, from: sender, at: now)
            else { return }
        default: return
        }
        compare(short, expected, at: position) { $0.step(message, from: sender, at: now) }
    }

    mutating func compareBeat(at position: Int) {
        let now = now(position)
        guard now.nanoseconds % Self.sampling == 0, nodes[position].core.nextDeadline <= now else { return }
        var short = nodes[position].core
        var expected = Ready()
        let beats = short.beat(at: now, by: short.lease) { heartbeat, peer in
            expected.messages.append(OutgoingMessage(to: peer, message: .heartbeat(Heartbeat(heartbeat))))
        }
        if beats { compare(short, expected, at: position) { $0.tick(at: now) } }
    }

    /// Runs the regular path and compares it with the fast path's result. Skips a core that has pending output, because
    /// the driver does not use the fast path then.
    private mutating func compare(_ short: Raft, _ expected: Ready, at position: Int, _ usually: (inout Raft) -> Void) {
        var usual = nodes[position].core
        // Work that is due only because time has passed is left to the timer, so it must not count as a difference.
        usual.applied(through: usual.applied, at: now(position))
        guard usual.ready().isEmpty else { return }
        coverage[.comparedHeartbeats] += 1
        usually(&usual)
        if usual.ready() != expected || usual != short {
            invariants.fail("\(nodes[position].id): a heartbeat came to something else on the short way")
        }
    }
}
