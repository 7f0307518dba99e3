import Posix

extension ConsensusLoop {
    func runHostTurn() {
        let status = raft.status
        let peers = transport.peers(at: now)
        leaderChangeLogger.update(status)
        if problemMonitor.isDue(at: now) { runPeriodicChecks(status, peers) }
        let result = host.turn(
            RaftApplicationTurnContext(
                now: .now(), raft: status, connected: peers.filter(\.isConnected).map(\.id),
                openedConnections: transport.openedCount, problems: problemMonitor.problems))
        heartbeatLoop.hostScheduler.recordTurn(status.lease, transport.connectionChanges, result, at: now)
        raft.apply(result, at: now)
        hasPendingWork = hasPendingWork || raft.hasPendingOutput
        publish(RaftStatus(at: now, raft: status, transport: peers))
    }

    /// Returns false if the application needs its turn. A turn costs in proportion to the number of nodes, and so does the
    /// number of rate limit messages, so a turn for each would make the leader's cost quadratic.
    func skipHostTurn() -> Bool {
        let lease = raft.heartbeatState().lease
        guard heartbeatLoop.hostScheduler.canSkipTurn(lease, transport.connectionChanges, at: now) else { return false }
        heartbeatLoop.hostScheduler.extendLease(lease, host.didExtendLease)
        return true
    }

    /// Runs the once-per-second work: checking for problems and free disk space, and recording commit indexes.
    private func runPeriodicChecks(_ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState]) {
        problemMonitor.check(
            status, peers, implausibleTerms: raft.implausibleTerms, directory: options.dataDirectory, at: now)
        for peer in status.peers { transport.recordCommit(peer.id, through: min(peer.matched, status.commit)) }
        guard !isCheckingDiskSpace, !isSuspending else { return }
        // Persist the commit index periodically, so that changes that take effect without waiting for that write, such
        // as key-value writes, are also replayed after a restart.
        raft.recordCommit(through: status.commit)
        isCheckingDiskSpace = true
        submit(.checkSpace)
    }
}
