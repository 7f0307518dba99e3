import HTTP
import Model
import Posix
import Synchronization

/// Follows one query on a thread of its own, for as long as this object exists.
package final class KubernetesWatcher: Sendable {
    package struct Report: Equatable, Sendable {
        /// The last known objects by Service, or nil before the first list. A failure does not change them.
        package var objects: [String: [KubernetesObject]]?
        /// Why the objects may be out of date.
        package var problem: String?

        package init(objects: [String: [KubernetesObject]]? = nil, problem: String? = nil) {
            self.objects = objects
            self.problem = problem
        }
    }

    private let session: KubernetesWatchSession

    /// - Parameter onChange: Called on the watcher's thread after `report` has changed.
    package init(
        _ query: KubernetesQuery, _ kubeconfig: KubeconfigSettings?, onChange: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        let session = KubernetesWatchSession(kubeconfig, try HTTPClientCancellation(), onChange)
        self.session = session
        try Thread(name: "kubernetes") { FileDeadline.enforce { session.run(query) } }.detach()
    }

    deinit { session.cancellation.cancel() }

    package var report: Report { session.report.withLock { $0 } }
}

private final class KubernetesWatchSession: Sendable {
    private static let listTimeout = Nanoseconds.seconds(15)
    private static let watchTimeout = Nanoseconds.seconds(KubernetesListWatch.watchSeconds + 5)

    let report = Lock(KubernetesWatcher.Report())
    let cancellation: HTTPClientCancellation
    private let kubeconfig: KubeconfigSettings?
    private let onChange: @Sendable () -> Void

    init(
        _ kubeconfig: KubeconfigSettings?, _ cancellation: HTTPClientCancellation,
        _ onChange: @escaping @Sendable () -> Void
    ) {
        self.kubeconfig = kubeconfig
        self.cancellation = cancellation
        self.onChange = onChange
    }

    func run(_ query: KubernetesQuery) {
        var state = KubernetesListWatch(query)
        var schedule: KubernetesRetrySchedule = KubernetesRetrySchedule()
        while cancellation.sleep(until: schedule.nextStart) {
            schedule.start(at: .now())
            do throws(KubernetesError) { try attempt(&state, &schedule) } catch {
                state.reset()
                schedule.recordFailure()
                publish { $0.problem = error.description }
            }
        }
    }

    /// Lists if necessary, and then watches until the API ends the watch.
    private func attempt(_ state: inout KubernetesListWatch, _ schedule: inout KubernetesRetrySchedule)
        throws(KubernetesError)
    {
        let access = try KubernetesAccess.load(kubeconfig)
        do throws(KubernetesRequestFailure) {
            while !state.isWatching { state = try request(access, continuing: state) }
            state = try request(access, continuing: state)
        } catch {
            switch error {
            case .failed(let reason): throw KubernetesError("\(access.server.authority): \(reason)")
            case .expired: state.reset()
            case .busy(let status, let retryAfter):
                // A new list would add to the load that the API is shedding, so the state stays.
                guard schedule.recordBusy(retryAfter: retryAfter, at: .now()) else { return }
                return publish {
                    $0.problem = "\(access.server.authority): status \(status): it is overloaded or starting"
                }
            }
        }
        schedule.recordSuccess()
    }

    private func request(_ access: KubernetesAccess, continuing previous: KubernetesListWatch)
        throws(KubernetesRequestFailure) -> KubernetesListWatch
    {
        var state = previous
        var failure: KubernetesRequestFailure?
        let timeout = state.isWatching ? Self.watchTimeout : Self.listTimeout
        try access.get(state.target, timeout: timeout, cancellation) { [self] bytes in
            do throws(KubernetesRequestFailure) {
                let objects = try state.receive(bytes) ? state.objects : nil
                // A list alone does not end a problem, because the role may lack the right to watch.
                if state.isWatching { publish { $0 = .init(objects: objects ?? $0.objects, problem: nil) } }
            } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
        if try state.finishResponse() { publish { $0.objects = state.objects } }
        return state
    }

    private func publish(_ change: (inout KubernetesWatcher.Report) -> Void) {
        var next = report.withLock { $0 }
        let previous = next
        change(&next)
        guard next != previous else { return }
        report.withLock { $0 = next }
        onChange()
    }
}
