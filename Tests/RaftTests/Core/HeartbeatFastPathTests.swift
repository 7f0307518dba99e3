import Posix
import Raft
import Testing

/// Heartbeats that change nothing take a fast path through the core, which must produce the same state as the regular
/// path.
struct HeartbeatFastPathTests {
    private func cluster() -> CoreCluster {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.run(.milliseconds(50), ticking: [NodeID(1)])
        return cluster
    }

    /// Runs the next heartbeat round and returns the messages that satisfy `matches`, without delivering them.
    private func next(_ cluster: inout CoreCluster, _ picks: @escaping (RaftMessage) -> Bool) -> [CoreCluster.SentMessage] {
        cluster.release()
        let known = cluster.held.count
        cluster.holds = { picks($0.message) }
        cluster.run(.milliseconds(10), ticking: [NodeID(1)])
        return Array(cluster.held[known...])
    }

    private func plain(_ heartbeat: Heartbeat) -> FastPathHeartbeat {
        FastPathHeartbeat(term: heartbeat.term, stamp: heartbeat.stamp, index: heartbeat.commit)
    }

    @Test func aHeartbeatIsAnsweredAsUsual() throws {
        var cluster = cluster()
        for _ in 0..<5 {
            let arrivals = next(&cluster) { if case .heartbeat = $0 { true } else { false } }
            #expect(arrivals.count == 2)
            for sent in arrivals {
                guard case .heartbeat(let heartbeat) = sent.message else { continue }
                var (brief, usual) = (cluster[sent.to.number], cluster[sent.to.number])
                let answer = brief.answer(plain(heartbeat), from: sent.from, at: cluster.now)
                let reply = try #require(answer)
                usual.step(sent.message, from: sent.from, at: cluster.now)
                var ready = Ready()
                ready.messages = [OutgoingMessage(to: sent.from, message: .heartbeatReply(HeartbeatReply(reply)))]
                #expect(usual.ready() == ready)
                #expect(brief == usual)
            }
        }
    }

    @Test func anAnswerCountsAsUsual() {
        var cluster = cluster()
        let arrivals = next(&cluster) { if case .heartbeatReply = $0 { true } else { false } }
        #expect(arrivals.count == 2)
        var (brief, usual) = (cluster[1], cluster[1])
        let lease = brief.lease
        for sent in arrivals {
            guard case .heartbeatReply(let reply) = sent.message else { continue }
            let answer = FastPathHeartbeat(term: reply.term, stamp: reply.stamp, index: reply.matched)
            let isTaken = brief.confirm(answer, from: sent.from, at: cluster.now)
            #expect(isTaken)
            usual.step(sent.message, from: sent.from, at: cluster.now)
            #expect(usual.ready().isEmpty)
            #expect(brief == usual)
        }
        #expect(brief.lease != lease)
    }

    @Test func aRoundBeginsAsUsual() {
        var cluster = cluster()
        while cluster[1].nextDeadline > cluster.now { cluster.run(.milliseconds(1), ticking: []) }
        var (brief, usual) = (cluster[1], cluster[1])
        var messages: [OutgoingMessage] = []
        let beats = brief.beat(at: cluster.now, by: brief.lease) { heartbeat, peer in
            messages.append(OutgoingMessage(to: peer, message: .heartbeat(Heartbeat(heartbeat))))
        }
        #expect(beats)
        usual.tick(at: cluster.now)
        #expect(usual.ready().messages == messages)
        #expect(messages.count == 2)
        #expect(brief == usual)
    }

    @Test func whateverBringsMoreIsLeftAlone() {
        var cluster = cluster()
        cluster.holds = { if case .appendReply = $0.message { true } else { false } }
        cluster[1].propose(ProposalID(node: NodeID(1), boot: 1, sequence: 1), [1], at: cluster.now)
        cluster.settle()
        while cluster[1].nextDeadline > cluster.now { cluster.run(.milliseconds(1), ticking: []) }
        let before = cluster[1]
        var leader = before
        let beats = leader.beat(at: cluster.now, by: before.lease) { _, _ in }
        #expect(!beats, "an entry is not committed")
        #expect(leader == before)
        let heartbeat = Heartbeat(
            term: before.term, stamp: HeartbeatStamp(round: 1_000, sentAt: cluster.now), commit: before.last.index)
        var follower = cluster[2]
        let answer = follower.answer(plain(heartbeat), from: NodeID(1), at: cluster.now)
        #expect(answer == nil, "an entry is committed")
        #expect(follower == cluster[2])
    }

    @Test func aloneALeaderNeedsNoHeartbeats() {
        var cluster = CoreCluster([NodeID(1)])
        cluster.elect(1)
        cluster[1].hostNeedsLease = false
        cluster.settle()
        #expect(cluster[1].nextDeadline == .distantFuture)
        cluster.run(.seconds(1))
        #expect(cluster[1].role == .leader)
        #expect(cluster[1].status.hasQuorum)
        cluster[1].read(ReadID(boot: 1, sequence: 1), at: cluster.now)
        cluster.settle()
        #expect(cluster.nodes[NodeID(1)]?.served.count == 1)
        cluster[1].hostNeedsLease = true
        #expect(cluster[1].nextDeadline == cluster.now + RaftTiming.lan.heartbeat)
    }
}
