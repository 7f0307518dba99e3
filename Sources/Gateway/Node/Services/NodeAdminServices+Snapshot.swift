import Admin
import Model
import Posix
import Raft
import State

extension NodeAdminServices {
    /// Creates a backup of the replicated state. The consensus thread copies the state, and the control thread encodes
    /// it.
    func snapshot(
        _ consistency: AdminServices.Consistency, _ completion: @escaping AdminServices.Completion<SnapshotArchive>
    ) {
        let finish = { @Sendable (log: ReplicatedStateMachine, extraEntries: [LogEntry]) in
            if !control({ completion(archive(of: log, and: extraEntries)) }) { completion(.failure(.overloaded)) }
        }
        switch consistency {
        case .linearizable:
            read(.linearizable, { $0 }) { result in
                switch result {
                case .success(let log): finish(log, [])
                case .failure(let failure): completion(.failure(failure))
                }
            }
        case .stale:
            // Without a quorum, the node may not know which entries are committed. The backup then includes its entire
            // Raft log, as `force-new-cluster` does.
            let isQueued = raft.inspect { host, status, unapplied in
                finish(host.log, status.hasQuorum ? unapplied.filter { $0.index <= status.commit } : unapplied)
            }
            if !isQueued { completion(.failure(.overloaded)) }
        }
    }

    private func archive(of applied: ReplicatedStateMachine, and extraEntries: [LogEntry]) -> Result<
        SnapshotArchive, AdminError
    > {
        var log = applied
        do throws(BinaryDecodingError) {
            try log.apply(extraEntries)
            return .success(
                try SnapshotArchive(
                    of: log.state, through: log.index, term: view.current?.raft.term ?? .zero, cluster: node.cluster,
                    by: node.node.id, at: .now()))
        } catch {
            return .failure(.unavailable("cannot make a backup that could be restored: \(error.problem)"))
        }
    }
}
