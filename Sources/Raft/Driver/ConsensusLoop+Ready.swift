import Posix

/// Performs the work that the core requests, in the order that `RaftReady` prescribes.
extension ConsensusLoop {
    /// The maximum number of `ready()` calls in one iteration of the consensus loop. Remaining work waits for the next
    /// iteration, so that sockets are polled in between.
    private static var maxReadyRounds: Int { 16 }

    func processPendingWork() {
        for _ in 0..<Self.maxReadyRounds {
            let ready = raft.ready()
            hasPendingWork = !ready.isEmpty
            if !hasPendingWork { break }
            process(ready)
        }
        if !isSuspending, snapshots.startIfDue(at: now) { takeSnapshot() }
    }

    private func process(_ ready: RaftReady) {
        if let term = ready.surrenderedLease { host.didSurrender(lease: term) }
        for outgoing in ready.messages { send(outgoing) }
        if let ticket = ready.write {
            writes.add(ticket.id, bytes: ticket.bytes, at: now)
            submit(.write(ticket))
        }
        apply(ready.committed)
        if let snapshot = ready.restore, canApply { restore(snapshot) }
        raft.recordCommit(through: host.lastDurableChange)
        for read in ready.servedReads { reads.handleServed(read.id, index: read.index) }
        for read in ready.failedReads {
            reads.handleFailure(read.id, read.reason, retryAt: now + options.timing.heartbeatInterval)
        }
        for proposal in ready.failedProposals { failProposal(proposal.id, proposal.reason) }
    }

    private func send(_ outgoing: OutgoingMessage) {
        if transport.send(outgoing.message, to: outgoing.to) { return }
        // The transport dropped the message. Raft resends everything except forwarded proposals, which could be
        // appended twice. This one was never sent, so fail it in a way that allows a retry.
        if case .proposal(let proposal) = outgoing.message {
            failProposal(proposal.id, .notLeader(leader: outgoing.to))
        }
    }

    private func failProposal(_ proposal: ProposalID, _ reason: ProposalFailure) {
        proposals.handleFailure(
            proposal, reason, retryAt: now + options.timing.heartbeatInterval, limit: options.limits.maxProposalBytes)
    }

    /// Applies committed entries, and stops permanently at the first one that cannot be decoded.
    private func apply(_ entries: [LogEntry]) {
        var last: LogIndex?
        for entry in entries where canApply {
            do throws(UnreadableEntryError) {
                try apply(entry)
                last = entry.index
            } catch {
                canApply = false
                fail(.entry(entry.index, error))
            }
        }
        if let last { raft.didApply(through: last, at: now) }
    }

    private func apply(_ entry: LogEntry) throws(UnreadableEntryError) {
        switch entry.payload {
        case .noop, .membership:
            snapshots.recordAppliedEntry(commandBytes: 0)
        case .command(let id, let command):
            let outcome = try host.apply(command, at: entry.position)
            snapshots.recordAppliedEntry(commandBytes: command.count)
            if host.lastDurableChange == entry.index, entry.index > raft.recordedCommit {
                proposals.handleApplied(id, outcome, awaitingRecordOf: entry.index)
            } else {
                proposals.handleApplied(id, outcome)
            }
        }
    }

    /// Installs a snapshot from the leader. It is decoded before it is stored, so the local state survives if it is
    /// unreadable.
    private func restore(_ snapshot: RaftSnapshot) {
        do throws(SnapshotRestoreError) {
            guard problemMonitor.hasDiskSpace(for: snapshot) else {
                throw SnapshotRestoreError("there is not enough disk space for it")
            }
            try host.restore(snapshot.state, through: snapshot.index)
        } catch {
            problemMonitor.record(refused: snapshot, "\(error)")
            return raft.didReject(snapshot, at: now)
        }
        Log.info(
            "raft: installed a snapshot through index \(snapshot.index) (\(snapshot.state.count) bytes)",
            [.event("snapshot-installed"), .index(snapshot.index.number), .bytes(snapshot.state.count)])
        raft.didRestore(snapshot, at: now)
        proposals.handleSnapshotInstall()
    }

    private func takeSnapshot() {
        let (encode, limit) = (host.snapshotEncoder(), options.limits.maxSnapshotBytes)
        let encodeWithinLimit: SnapshotEncoder = { () throws(BinaryDecodingError) in
            let state = try encode()
            // Refuse to save a snapshot above the size limit, because no follower would accept it.
            guard state.count <= limit else { throw .tooLong(label: "state", limit: limit, offset: 0) }
            return state
        }
        submit(.snapshot(raft.snapshot(ofAppliedState: []), state: encodeWithinLimit))
    }

    /// Queues a job for the disk thread. After a failure nothing more is written, so replies that depend on a write are
    /// never sent.
    func submit(_ job: RaftDiskWriter<PosixFileSystem>.Job) {
        guard !hasFailed else { return }
        if !disk.submit(job) {
            fail(.storage(.behind))
        }
    }
}
