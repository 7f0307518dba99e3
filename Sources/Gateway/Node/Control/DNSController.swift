import Admin
import Control
import Model
import Posix
import Raft
import State

/// Tracks the addresses of backends that are configured by DNS name. The leader resolves the names for the cluster, and
/// followers use the replicated result. Confined to the control thread.
package final class DNSController {
    /// The minimum interval between two Raft log entries that replicate changed DNS answers.
    private static let minProposalInterval = Nanoseconds.seconds(1)
    /// The interval at which the age of the DNS answers is reported to the other nodes.
    private static let reportInterval = Nanoseconds.seconds(2)

    private let service: DNSResolverThread
    private let dataPlane: DataPlaneState
    private var role = DNSResolverRoleTracker()
    /// The gateway configuration before DNS names are expanded, with its revision if it comes from the replicated
    /// state.
    private var adopted: (configuration: GatewayConfiguration, revision: ConfigurationRevision?)?
    private var isResolving = false
    private var hasNewNames = false
    private var urgent: [DNSName: DNSNameHealth] = [:]
    private var seenRevision: UInt64?
    private var answers: ResolvedBackends = ResolvedBackends()
    /// The backends according to this node's own DNS answers.
    private var local = ResolvedBackends()
    private var nextReport = Instant.zero
    /// The subjects of the resolution failures that have already been logged.
    private var knownFailing: Set<String> = []
    private var nextProposal = Instant.zero
    private var hasPendingProposal = false
    private var hasNewVerdicts = false
    /// The backend addresses from DNS that this node should route to, chosen from the leader's replicated answers and
    /// its own.
    private(set) var backends = ResolvedBackends()
    /// The DNS answers and node role from which `backends` was last computed, kept to skip the computation while they
    /// are unchanged.
    private var lastInputs = Inputs()
    /// The DNS answers and configuration revision at the last time that the replicated and local answers matched. While
    /// they are unchanged, the detailed comparison is skipped.
    private var inSyncInputs: Inputs?

    /// The values that determine which DNS answers this node uses for its backends. Comparing them on every update is
    /// cheap, because unchanged values share their storage.
    private struct Inputs: Equatable {
        var replicated = ResolvedBackends()
        var local = ResolvedBackends()
        var prefersLocal: Bool = true
        var revision = ConfigurationRevision.none
    }

    package init(_ service: DNSResolverThread, _ dataPlane: DataPlaneState) {
        self.service = service
        self.dataPlane = dataPlane
    }

    /// The time at which a postponed Raft proposal of changed DNS answers can be made, or the distant future if none is
    /// waiting.
    var nextDeadline: Instant { hasPendingProposal && nextProposal > .now() ? nextProposal : .distantFuture }

    func adopt(_ configuration: GatewayConfiguration, _ revision: ConfigurationRevision?) {
        adopted = (configuration, revision)
        hasNewNames = true
    }

    /// Records that a backend's health has changed, so that its DNS name may be resolved again early.
    func handleHealthChange() { hasNewVerdicts = true }

    /// Updates which DNS names this node resolves and which backend addresses it uses. Call after every event and
    /// periodically. `view` is nil until the consensus thread has published its first.
    func update(_ view: ClusterStateView?) {
        guard let configuration = adopted?.configuration else { return }
        let now = Instant.now()
        let replicated = view?.served?.resolvedBackends ?? ResolvedBackends()
        role.update(
            isLeader: view?.raft.role == .leader, hasLeader: view?.raft.leader != nil,
            isLogStalled: view?.isLogStalled == true, at: now)
        let shouldResolve = role.role != .follower && configuration.hasDNSNames
        if shouldResolve != isResolving || shouldResolve && hasNewNames {
            service.setNames(shouldResolve ? replicated.names(of: configuration) : [:])
            seenRevision = nil
            if !shouldResolve { clearAnswers() }
        }
        (isResolving, hasNewNames) = (shouldResolve, false)
        if shouldResolve { processAnswers(configuration, at: now) }
        let next = Inputs(replicated: replicated, local: local, prefersLocal: role.prefersLocalAnswers)
        if next == lastInputs { return }
        lastInputs = next
        let previous = backends
        backends = role.choose(agreed: replicated, local: local)
        if backends != previous { logChanges(since: previous) }
    }

    private func logChanges(since previous: ResolvedBackends) {
        for (key, endpoints) in backends.entries.sorted(by: { $0.key < $1.key })
        where previous.entries[key] != endpoints {
            let addresses = endpoints.prefix(8).map(\.address.description).joined(separator: ", ")
            let rest = endpoints.count > 8 ? " and \(endpoints.count - 8) more" : ""
            Log.info(
                "names: \(key) is now \(addresses)\(rest)",
                [.event("name-resolved"), .upstream(key.upstream), .name(key.name)])
        }
    }

    private func clearAnswers() {
        (local, urgent) = (ResolvedBackends(), [:])
        service.expedite([:])
        report([:], at: .zero)
    }

    private func processAnswers(_ configuration: GatewayConfiguration, at now: Instant) {
        let table = service.current
        if table.revision != seenRevision {
            seenRevision = table.revision
            answers = ResolvedBackends(configuration, table.records.mapValues(\.endpoints))
            nextReport = .zero
            hasNewVerdicts = true
        }
        if now >= nextReport { report(table.records, at: now) }
        guard hasNewVerdicts else { return }
        hasNewVerdicts = false
        let checked = CheckedDNSAnswers(
            answers, of: configuration, up: checkedBackends(thatAre: .up), down: checkedBackends(thatAre: .down))
        local = checked.backends
        // A backend that is down may have moved to another address, so resolve its DNS name again early.
        if checked.failingNames != urgent {
            urgent = checked.failingNames
            service.expedite(urgent)
        }
    }

    private func checkedBackends(thatAre status: HealthStatus) -> Set<BackendKey> {
        dataPlane.withState { Set($0.verdicts.filter { $0.value.status == status }.keys) }
    }

    private func report(_ records: [DNSName: DNSCacheEntry], at now: Instant) {
        nextReport = now + Self.reportInterval
        let sorted = records.sorted { $0.key < $1.key }
        // After a start, the resolver gets its names before the replicated addresses are known.
        let inUse = adopted.map { backends.names(of: $0.configuration) } ?? [:]
        let names = sorted.map { name, record in
            var status = DNSResolutionStatus(name, record, at: now)
            if inUse[name]?.isEmpty == false { status.hasAddresses = true }
            return status
        }
        let problems = zip(sorted, names).compactMap { $1.statusProblem(of: $0.key) }
        for problem in problems where !knownFailing.contains(problem.subject) {
            Log.warning("names: \(problem.summary); \(problem.effect)", [.event("name-failed")])
        }
        knownFailing = Set(problems.map(\.subject))
        dataPlane.vitals.update { vitals in
            vitals.dnsReports = names
            vitals.problems.replace(DNSResolutionStatus.subjectPrefix, with: problems)
        }
    }

    /// Returns the command with which the leader replicates changed DNS answers, or nil if there is nothing to propose
    /// now.
    func nextCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        guard role.role == .leader, let adopted, adopted.revision == view.state.revision
        else { return nil }
        let current = Inputs(
            replicated: view.state.resolvedBackends, local: local, prefersLocal: false, revision: view.state.revision)
        if current == inSyncInputs { return nil }
        let changes = view.state.resolvedBackends.changes(to: local, for: adopted.configuration)
        inSyncInputs = changes.isEmpty ? current : nil
        hasPendingProposal = !changes.isEmpty
        let now = Instant.now()
        guard hasPendingProposal, now >= nextProposal else { return nil }
        hasPendingProposal = false
        nextProposal = now + Self.minProposalInterval
        return .changeResolvedBackends(ResolvedBackendsChange(changes, at: .now()))
    }
}
