import Posix

extension ConsensusLoop {
    func letHostAct() {
        let status = raft.status
        let peers = transport.peers(at: now)
        leadershipLog.note(status)
        if complaints.isDue(at: now) { look(status, peers) }
        let turn = host.turn(
            HostTurnContext(
                now: .now(), raft: status, connected: peers.filter(\.isConnected).map(\.id),
                openedConnections: transport.openedCount, complaints: complaints.all))
        pacemaker.watch.saw(status.lease, transport.turnover, turn, at: now)
        // Update the loans first, because the host has already started to use the resources that it no longer lends.
        raft.lend(turn.lent, long: turn.long, at: now)
        raft.borrow(turn.wish, at: now)
        raft.hostNeedsLease = turn.needsLease
        hasMore = hasMore || raft.hasNews
        publish(RaftStatus(at: now, raft: status, transport: peers))
    }

    /// Runs the once-per-second work: checking for problems and free disk space, and recording commit indexes.
    private func look(_ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState]) {
        complaints.look(
            status, peers, disbelieved: raft.disbelieved, directory: options.dataDirectory, at: now)
        for peer in status.peers { transport.note(peer.id, holds: min(peer.matched, status.commit)) }
        guard !isMeasuring, !isBeingSuspended else { return }
        // Persist the commit index periodically, so that changes that do not wait for it, such as key-value writes, are
        // also replayed after a restart.
        raft.recordCommit(through: status.commit)
        isMeasuring = true
        submit(.measure)
    }
}
