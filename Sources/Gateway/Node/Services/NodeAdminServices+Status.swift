import Admin
import Model
import Posix
import Raft
import State

/// Builds the cluster status from this node's view. A quorum confirms the view unless the caller accepts stale data.
extension NodeAdminServices {
    /// The timeout for confirming the status with a quorum. It is well above the duration of an election, so a request
    /// made during an election succeeds afterwards.
    private static let statusTimeout = Nanoseconds.milliseconds(500)

    /// Completes with the cluster status. If a quorum cannot confirm a linearizable read, the status has `quorum` false
    /// and `stale` true.
    func status(
        _ consistency: AdminServices.Consistency, _ completion: @escaping AdminServices.Completion<StatusDocument>
    ) {
        switch consistency {
        case .stale: completion(.success(document(isStale: true)))
        case .linearizable:
            guard view.current?.raft.hasQuorum == true else { return completion(.success(unconfirmedStatus())) }
            raft.readBarrier(timeout: Self.statusTimeout) { result in
                switch result {
                case .failure:
                    onControlThread(completion) { unconfirmedStatus() }
                case .success:
                    // The read barrier completes before the consensus thread publishes the resulting cluster view, so
                    // build the status only after one more iteration of that thread's loop.
                    let isQueued = raft.perform { _ in onControlThread(completion) { document(isStale: false) } }
                    if !isQueued { onControlThread(completion) { unconfirmedStatus() } }
                }
            }
        }
    }

    /// Builds the status document on the control thread, because that would take too long on the consensus thread.
    private func onControlThread(
        _ completion: @escaping AdminServices.Completion<StatusDocument>,
        _ make: @escaping @Sendable () -> StatusDocument
    ) {
        if !control({ completion(.success(make())) }) {
            completion(.failure(.overloaded))
        }
    }

    private func unconfirmedStatus() -> StatusDocument {
        var sources = sources(of: view.current, isStale: true)
        sources.hasQuorum = false
        return sources.document()
    }

    private func document(isStale: Bool) -> StatusDocument {
        sources(of: view.current, isStale: isStale).document()
    }

    /// Collects this node's current data for the status and for metrics. The local health state of each backend is
    /// omitted unless `includesLocalBackends` is set.
    func sources(of view: ClusterStateView?, isStale: Bool, includesLocalBackends: Bool = true) -> ClusterStatusInputs {
        let now = Instant.now()
        var sources = ClusterStatusInputs(
            cluster: node.cluster, now: now, node: node.node.id, directory: MemberDirectory(of: view, node),
            leader: view?.raft.leader, hasQuorum: view?.raft.hasQuorum ?? false, isStale: isStale,
            localReport: NodeReport(of: view, dataPlane: dataPlane), localSample: liveStats.sample,
            localExtension: dataPlane.reportExtension.current,
            lastReports: view?.lastReports ?? [:], connected: view?.connected ?? [],
            state: view?.displayed.state ?? ClusterState(),
            configuration: dataPlane.configuration,
            localBackends: includesLocalBackends ? dataPlane.localBackends(at: now) : [:])
        sources.problemStartTimes = problemStartTimes
        return sources
    }
}
