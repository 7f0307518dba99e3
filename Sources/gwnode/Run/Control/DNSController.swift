import Gateway
import Posix
import Raft

/// Tracks the addresses of backends that are configured by DNS name. The leader resolves the names for the cluster, and
/// followers use the replicated result. Confined to the control thread.
final class DNSController {
    /// The minimum interval between two log entries with DNS changes.
    private static let proposalPause = Nanoseconds.seconds(1)
    /// The interval at which the age of the DNS answers is reported to the other nodes.
    private static let reportPause = Nanoseconds.seconds(2)

    private let service: DNSResolverThread
    private let serving: DataPlaneState
    private var duty = DNSRoleTracker()
    /// The gateway configuration before DNS names are expanded, with its revision if it comes from the replicated
    /// state.
    private var adopted: (configuration: GatewayConfiguration, revision: Revision?)?
    private var isAsking = false
    private var hasNewNames = false
    private var urgent: Set<DNSName> = []
    private var seenRevision: UInt64?
    /// The backends according to this node's own DNS answers.
    private var own = ResolvedBackends()
    private var nextReport = Instant.zero
    /// The names whose resolution failure has already been logged.
    private var knownFailing: Set<String> = []
    private var nextProposal = Instant.zero
    private var waitsToPropose = false
    private var hasNewVerdicts = false
    /// The resolved backends that this node should serve.
    private(set) var backends = ResolvedBackends()
    /// The inputs from which `backends` was last computed.
    private var choice = Inputs()
    /// The inputs at the last time that the replicated and local answers matched, so that they need not be compared in
    /// detail again.
    private var agreement: Inputs?

    /// The inputs for choosing the backends. Comparing them on every update is cheap, because unchanged values share
    /// their storage.
    private struct Inputs: Equatable {
        var agreed = ResolvedBackends()
        var own = ResolvedBackends()
        var duty = DNSRoleTracker.Role.alone
        var revision = Revision.none
    }

    init(_ service: DNSResolverThread, _ serving: DataPlaneState) {
        self.service = service
        self.serving = serving
    }

    /// The time at which a rate-limited DNS proposal can be made.
    var nextDeadline: Instant { waitsToPropose && nextProposal > .now() ? nextProposal : .distantFuture }

    func adopt(_ configuration: GatewayConfiguration, _ revision: Revision?) {
        adopted = (configuration, revision)
        hasNewNames = true
    }

    /// Records that a backend's health verdict has changed, so that its name may be resolved again early.
    func noteVerdict() { hasNewVerdicts = true }

    /// Updates the resolver's names and the resolved backends. Call after every event and periodically. `view` is nil
    /// until the consensus thread's first turn.
    func update(_ view: ClusterView?) {
        guard let configuration = adopted?.configuration else { return }
        let now = Instant.now()
        let agreed = view?.served?.names ?? ResolvedBackends()
        duty.note(leads: view?.raft.role == .leader, hasLeader: view?.raft.leader != nil, at: now)
        let asks = duty.part != .follows && configuration.hasNames
        if asks != isAsking || asks && hasNewNames {
            service.setNames(asks ? agreed.names(of: configuration) : [:])
            seenRevision = nil
            if !asks { forgetAnswers() }
        }
        (isAsking, hasNewNames) = (asks, false)
        if asks { lookAtAnswers(configuration, at: now) }
        let next = Inputs(agreed: agreed, own: own, duty: duty.part)
        if next == choice { return }
        choice = next
        let former = backends
        backends = duty.choose(agreed: agreed, own: own)
        if backends != former { tellChanges(since: former) }
    }

    private func tellChanges(since former: ResolvedBackends) {
        for (key, endpoints) in backends.entries.sorted(by: { $0.key < $1.key }) where former.entries[key] != endpoints
        {
            let addresses = endpoints.prefix(8).map(\.address.description).joined(separator: ", ")
            let rest = endpoints.count > 8 ? " and \(endpoints.count - 8) more" : ""
            Log.info(
                "names: \(key) is now \(addresses)\(rest)",
                [.event("name-resolved"), .upstream(key.upstream), .name(key.name)])
        }
    }

    private func forgetAnswers() {
        (own, urgent) = (ResolvedBackends(), [])
        report([], at: .zero)
    }

    private func lookAtAnswers(_ configuration: GatewayConfiguration, at now: Instant) {
        let table = service.current
        if table.revision != seenRevision {
            seenRevision = table.revision
            own = ResolvedBackends(configuration, table.records.mapValues(\.endpoints))
            nextReport = .zero
            hasNewVerdicts = true
        }
        if now >= nextReport {
            report(table.records.sorted { $0.key < $1.key }.map { DNSNameReport($0.key, $0.value, at: now) }, at: now)
        }
        guard hasNewVerdicts else { return }
        hasNewVerdicts = false
        // A backend that is down may have moved to another address, so resolve its name again early.
        let down = serving.withState { Set($0.verdicts.filter { $0.value.status == .down }.keys) }
        let failing = down.isEmpty ? [] : own.names(of: configuration, among: down)
        if failing != urgent {
            urgent = failing
            service.hurry(failing)
        }
    }

    private func report(_ names: [DNSNameReport], at now: Instant) {
        nextReport = now + Self.reportPause
        let failing = Set(names.filter { $0.problem != nil }.map(\.name))
        for trouble in names.filter({ !knownFailing.contains($0.name) }).compactMap(\.trouble) {
            Log.warning("names: \(trouble.what); \(trouble.effect)", [.event("name-failed")])
        }
        knownFailing = failing
        serving.supplement.change { supplement in
            supplement.names = names
            supplement.problems.replace(DNSNameReport.subjects, with: names.compactMap(\.trouble))
        }
    }

    /// Returns the command with which the leader replicates changed DNS answers, or nil if there is nothing to propose
    /// now.
    func command(_ view: ClusterView) -> ClusterCommand? {
        guard duty.part == .leads, view.state.level >= .second, let adopted, adopted.revision == view.state.revision
        else { return nil }
        let present = Inputs(agreed: view.state.names, own: own, duty: .leads, revision: view.state.revision)
        if present == agreement { return nil }
        let changes = view.state.names.changes(to: own, for: adopted.configuration)
        agreement = changes.isEmpty ? present : nil
        waitsToPropose = !changes.isEmpty
        let now = Instant.now()
        guard waitsToPropose, now >= nextProposal else { return nil }
        waitsToPropose = false
        nextProposal = now + Self.proposalPause
        return .changeNames(ResolvedBackendsChange(changes, at: .now()))
    }
}
