import Admin
import Control
import Model
import Posix
import Raft
import State
import VirtualIP

/// Tracks the backends that come from Kubernetes. As with DNS names, the leader watches for the cluster, and a node
/// without a leader for itself. A follower watches only to show that it could replace a leader that cannot. Confined to the control thread.
package final class KubernetesController {
    /// Changes that follow each other more closely than this share one log entry and one routing table.
    private static let minProposalInterval = Nanoseconds.milliseconds(100)
    /// The interval at which a follower checks that it could take over, and at which missing watchers are started.
    private static let checkInterval = Nanoseconds.seconds(10)

    private let node: NodeConfiguration
    private let wake: @Sendable () -> Void
    private var problems: KubernetesProblemReporter
    private var role = DNSResolverRoleTracker()
    private var adopted: (configuration: GatewayConfiguration, revision: ConfigurationRevision?)?
    private var services: Set<KubernetesServicePort> = []
    private var watchers: [KubernetesQuery: KubernetesWatcher] = [:]
    private var reports: [KubernetesQuery: KubernetesWatcher.Report] = [:]
    private var discovery = KubernetesDiscovery()
    /// Why this node cannot watch, or could not if it became the leader.
    private var localProblem: String?
    private var health: KubernetesWatchHealth = KubernetesWatchHealth()
    private var isCandidate: Bool = false
    private let report: LocalNodeVitals
    private var replicated = KubernetesEndpoints()
    private var pendingChange: KubernetesEndpointsChange?
    private var nextProposal = Instant.zero
    private var nextCheck = Instant.zero
    /// The endpoints that this node should route to.
    private(set) var endpoints = KubernetesEndpoints()

    /// - Parameter wake: Makes the control thread call `update`.
    package init(_ node: NodeConfiguration, _ report: LocalNodeVitals, wake: @escaping @Sendable () -> Void) {
        self.node = node
        self.wake = wake
        self.report = report
        problems = KubernetesProblemReporter(report)
    }

    /// The time at which a postponed change can be proposed.
    var nextDeadline: Instant { pendingChange != nil && nextProposal > .now() ? nextProposal : .distantFuture }

    func adopt(_ configuration: GatewayConfiguration, _ revision: ConfigurationRevision?) {
        adopted = (configuration, revision)
        services = Set(configuration.upstreams.flatMap(\.kubernetes).map(\.service))
        nextCheck = .zero
    }

    /// Call after every event and periodically.
    func update(_ view: ClusterStateView?) {
        guard let configuration = adopted?.configuration else { return }
        let (now, previousRole) = (Instant.now(), role.role)
        role.update(
            isLeader: view?.raft.role == .leader, hasLeader: view?.raft.leader != nil,
            isLogStalled: view?.isLogStalled == true, at: now)
        if role.role != previousRole {
            // Another leader may have seen newer endpoints, so a node must not propose any that it saw before.
            (watchers, discovery, nextCheck) = ([:], KubernetesDiscovery(), .zero)
        }
        let wasCandidate = isCandidate
        isCandidate = health.isFailing || view?.leaderVitals?.canWatchKubernetes == false
        let isCheckDue = now >= nextCheck || isCandidate != wasCandidate
        if isCheckDue {
            nextCheck = now + Self.checkInterval
            updateWatchers()
        }
        let latest = (reports: watchers.mapValues(\.report), replicated: view?.served?.kubernetesEndpoints ?? .init())
        health.update(Array(latest.reports.values), hasLocalProblem: localProblem != nil, at: now)
        if case let canWatch = health.canWatch(at: now), !services.isEmpty || isCheckDue {
            report.update { report in
                report.canWatchKubernetes = canWatch
                report.impairments.set(NodeImpairment(.cannotWatchKubernetes, count: canWatch == false ? 1 : 0))
            }
        }
        guard isCheckDue || latest.reports != reports || latest.replicated != replicated else { return }
        (reports, replicated) = latest
        if role.role != .follower { discovery.update(services, reports) }
        var own = replicated
        let (change, truncated) = own.adopt(discovery.addresses, for: configuration, at: .now())
        pendingChange = role.role == .leader && !change.isEmpty ? change : nil
        endpoints = role.prefersLocalAnswers ? own : replicated
        problems.update(
            services, reports, discovery, truncated: truncated, localProblem: localProblem,
            severity: health.isDegraded(at: now) ? .degraded : .warning)
    }

    private func updateWatchers() {
        localProblem = nil
        let shouldWatch = role.role == .leader || (role.role == .standalone || isCandidate) && !node.isWitness
        let queries = Set(shouldWatch ? KubernetesDiscovery.queries(for: services) : [])
        watchers = watchers.filter { queries.contains($0.key) }
        do throws(SystemError) {
            for query in queries where watchers[query] == nil {
                watchers[query] = try KubernetesWatcher(query, node.kubeconfig, onChange: wake)
            }
        } catch { localProblem = "\(error)" }
        guard role.role == .follower, queries.isEmpty, !services.isEmpty, !node.isWitness else { return }
        do throws(KubernetesError) { _ = try KubernetesAccess.load(node.kubeconfig) } catch {
            localProblem = error.description
        }
    }

    /// Returns the command with which the leader replicates changed endpoints, or nil if there is nothing to propose now.
    func nextCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        guard let pendingChange, adopted?.revision == view.state.revision,
            view.state.kubernetesEndpoints == replicated, nextProposal <= .now()
        else { return nil }
        nextProposal = .now() + Self.minProposalInterval
        return .changeKubernetesEndpoints(pendingChange)
    }
}
