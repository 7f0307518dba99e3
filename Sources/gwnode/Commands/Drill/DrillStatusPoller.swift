import Admin
import Posix
import Synchronization

/// Polls each node's local view of the cluster during a failover drill. There is one thread per node, so that a dead
/// node does not delay the others.
final class DrillStatusPoller: Sendable {
    private static let interval = Nanoseconds.milliseconds(2)

    private let samples = Lock<[FailoverDrillTimeline.StatusSample]>([])
    private let isStopping = Atomic(false)
    private let threads = Lock<[Thread]>([])

    /// Starts polling the cluster status from each node. Each admin API client in `nodes` must contact exactly one
    /// node.
    init(_ nodes: [ClusterAdminClient]) throws(SystemError) {
        for node in nodes {
            let thread = try Thread(name: "drill-watch") { [self] in
                while !isStopping.load(ordering: .acquiring) {
                    pollStatus(node)
                    sleep(for: Self.interval)
                }
            }
            threads.withLock { $0.append(thread) }
        }
    }

    func stop() {
        isStopping.store(true, ordering: .releasing)
        for thread in threads.withLock({ $0 }) { thread.join() }
    }

    /// Returns the status samples collected since the last call.
    func takeSamples() -> [FailoverDrillTimeline.StatusSample] {
        samples.withLock { samples in
            defer { samples = [] }
            return samples
        }
    }

    private func pollStatus(_ node: ClusterAdminClient) {
        guard let status = try? node.status(.stale) else { return }
        let sample = FailoverDrillTimeline.StatusSample(
            at: Instant.now(), term: status.term, leader: status.leader, holders: status.virtualAddresses.map(\.holder))
        samples.withLock { $0.append(sample) }
    }
}
