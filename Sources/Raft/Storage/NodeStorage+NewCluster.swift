import Posix

/// Offline disaster recovery on the data of a stopped node. Each operation starts a new incarnation of the cluster,
/// which refuses nodes of the old one. The caller must hold the directory's lock.
extension NodeStorage {
    /// Initializes an empty directory as a member of a cluster that starts from `snapshot`. All members must be
    /// restored from the same snapshot with the same incarnation.
    ///
    /// The identity file is written last. A directory without it is rejected, so no node can run on the result of an
    /// interrupted restore.
    package static func restore(
        _ snapshot: RaftSnapshot, in directory: String, disk: D, owner: Owner, cluster: ClusterIncarnation
    ) throws(StorageError) {
        try expectEmpty(directory, disk)
        let identity = DataDirectoryIdentity(
            cluster: owner.cluster, node: owner.node, incarnation: owner.newIncarnation, created: owner.created,
            isComplete: true)
        var log = try makeLog(directory, disk, identity, .init())
        try SnapshotStore(
            disk: disk, directory: "\(directory)/\(snapshotsName)", incarnation: identity.incarnation
        ).save(snapshot)
        try log.append([
            .hardState(HardState(term: snapshot.term)),
            .reset(LogPosition(term: snapshot.term, index: snapshot.index)),
        ])
        do throws(SystemError) {
            try disk.replace(
                PeerIncarnationFile.fileName, in: directory, with: PeerIncarnationFile(cluster: cluster).encoded())
        } catch { throw .system(error) }
        try save(identity, directory, disk)
    }

    /// Throws if the directory contains anything but `DirectoryLock.ignoredNames`.
    package static func expectEmpty(_ directory: String, _ disk: D) throws(StorageError) {
        let names: [String]
        do throws(SystemError) { names = try disk.names(in: directory) } catch { throw .system(error) }
        if let present = names.filter({ !DirectoryLock.ignoredNames.contains($0) }).min() {
            throw .mismatch(
                directory: directory,
                problem: "is not empty (it contains '\(present)'); stop the node and move the contents away")
        }
    }

    /// Makes this node the only member of a new cluster. Its whole log counts as committed, including entries that it
    /// never saw committed. `commands` are appended, followed by the new membership.
    ///
    /// The new incarnation is saved first. A crash after that leaves a node that cannot reach any peer or win an
    /// election, and the operation can be repeated.
    ///
    /// - Parameter state: Replaces the state that the log leads to, for a change that no command can make. The node is
    ///   the only voter as soon as that is saved.
    package mutating func forceNewCluster(
        after recovered: Recovered, from state: [UInt8]? = nil, running commands: [[UInt8]], boot: UInt64,
        cluster: ClusterIncarnation
    ) throws(StorageError) {
        try save(PeerIncarnationFile(cluster: cluster))
        var last = recovered.entries.last?.index ?? recovered.snapshot?.index ?? .zero
        let term = recovered.hardState.term.next
        let membership: Membership = Membership(voters: [identity.node])
        var snapshot: RaftSnapshot?
        if let state {
            last = last.next
            snapshot = RaftSnapshot(index: last, term: term, membership: membership, state: state)
        }
        var payloads = commands.enumerated().map { sequence, command in
            let id = ProposalID(node: identity.node, boot: boot, sequence: UInt64(sequence) + 1)
            return LogEntry.Payload.command(id, command)
        }
        payloads.append(.membership(membership))
        let entries = payloads.map { payload in
            last = last.next
            return LogEntry(term: term, index: last, payload: payload)
        }
        try persist([
            RaftDiskWrite(
                id: RaftDiskWrite.ID(1), hardState: HardState(term: term), snapshot: snapshot, entries: entries)
        ])
    }
}
