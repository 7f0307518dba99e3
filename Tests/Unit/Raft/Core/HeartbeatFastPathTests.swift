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
    private func captureNextRound(_ cluster: inout CoreCluster, _ matches: @escaping (RaftMessage) -> Bool)
        -> [CoreCluster.SentMessage]
    {
        cluster.releaseHeld()
        let alreadyHeld = cluster.held.count
        cluster.shouldHold = { matches($0.message) }
        cluster.run(.milliseconds(10), ticking: [NodeID(1)])
        return Array(cluster.held[alreadyHeld...])
    }

    private func fastPathForm(_ heartbeat: Heartbeat) -> FastPathHeartbeat {
        FastPathHeartbeat(term: heartbeat.term, stamp: heartbeat.stamp, index: heartbeat.commit)
    }

    @Test func handlingAHeartbeatMatchesTheRegularPath() throws {
        var cluster = cluster()
        for _ in 0..<5 {
            let captured = captureNextRound(&cluster) { if case .heartbeat = $0 { true } else { false } }
            #expect(captured.count == 2)
            for sent in captured {
                guard case .heartbeat(let heartbeat) = sent.message else { continue }
                var (fast, regular) = (cluster[sent.to.number], cluster[sent.to.number])
                let fastReply = fast.handleFastHeartbeat(fastPathForm(heartbeat), from: sent.from, at: cluster.now)
                let reply = try #require(fastReply)
                regular.step(sent.message, from: sent.from, at: cluster.now)
                var ready = RaftReady()
                ready.messages = [OutgoingMessage(to: sent.from, message: .heartbeatReply(HeartbeatReply(reply)))]
                #expect(regular.ready() == ready)
                #expect(fast == regular)
            }
        }
    }

    @Test func handlingAReplyMatchesTheRegularPath() {
        var cluster = cluster()
        let captured = captureNextRound(&cluster) { if case .heartbeatReply = $0 { true } else { false } }
        #expect(captured.count == 2)
        var (fast, regular) = (cluster[1], cluster[1])
        let lease = fast.lease
        for sent in captured {
            guard case .heartbeatReply(let reply) = sent.message else { continue }
            let fastReply = FastPathHeartbeat(term: reply.term, stamp: reply.stamp, index: reply.matched)
            let isHandled = fast.handleFastReply(fastReply, from: sent.from, at: cluster.now)
            #expect(isHandled)
            regular.step(sent.message, from: sent.from, at: cluster.now)
            #expect(regular.ready().isEmpty)
            #expect(fast == regular)
        }
        #expect(fast.lease != lease)
    }

    @Test func startingARoundMatchesTheRegularPath() {
        var cluster = cluster()
        while cluster[1].nextDeadline > cluster.now { cluster.run(.milliseconds(1), ticking: []) }
        var (fast, regular) = (cluster[1], cluster[1])
        var messages: [OutgoingMessage] = []
        let didSend = fast.sendFastHeartbeats(at: cluster.now, under: fast.lease) { heartbeat, peer in
            messages.append(OutgoingMessage(to: peer, message: .heartbeat(Heartbeat(heartbeat))))
        }
        #expect(didSend)
        regular.tick(at: cluster.now)
        #expect(regular.ready().messages == messages)
        #expect(messages.count == 2)
        #expect(fast == regular)
    }

    @Test func fastPathDeclinesWhenThereIsOtherWork() {
        var cluster = cluster()
        cluster.shouldHold = { if case .appendReply = $0.message { true } else { false } }
        cluster[1].propose(ProposalID(node: NodeID(1), boot: 1, sequence: 1), [1], at: cluster.now)
        cluster.settle()
        while cluster[1].nextDeadline > cluster.now { cluster.run(.milliseconds(1), ticking: []) }
        // Declining may advance the clock.
        for id in [UInt64(1), 2] { cluster[id].didApply(through: .zero, at: cluster.now) }
        let before = cluster[1]
        var leader = before
        let didSend = leader.sendFastHeartbeats(at: cluster.now, under: before.lease) { _, _ in }
        #expect(!didSend, "an entry is not committed")
        #expect(leader == before)
        let heartbeat = Heartbeat(
            term: before.term, stamp: HeartbeatStamp(round: 1_000, sentAt: cluster.now), commit: before.last.index)
        var follower = cluster[2]
        let fastReply = follower.handleFastHeartbeat(fastPathForm(heartbeat), from: NodeID(1), at: cluster.now)
        #expect(fastReply == nil, "an entry is committed")
        #expect(follower == cluster[2])
    }

    @Test func singleNodeLeaderNeedsNoHeartbeats() {
        var cluster = CoreCluster([NodeID(1)])
        cluster.elect(1)
        cluster[1].hostNeedsLease = false
        cluster.settle()
        #expect(cluster[1].nextDeadline == .distantFuture)
        cluster.run(.seconds(1))
        #expect(cluster[1].role == .leader)
        #expect(cluster[1].status.hasQuorum)
        cluster[1].read(LinearizableReadID(boot: 1, sequence: 1), at: cluster.now)
        cluster.settle()
        #expect(cluster.nodes[NodeID(1)]?.servedReads.count == 1)
        cluster[1].hostNeedsLease = true
        #expect(cluster[1].nextDeadline == cluster.now + RaftTiming.lan.heartbeatInterval)
    }
}
