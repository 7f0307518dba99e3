import Admin
import Configuration
import Control
import Glibc
import HTTP
import Model
import Posix
import Raft
import State
import TLS
import VirtualIP

/// Makes the Raft proposals that this node originates without an operator: its health check results, its own member
/// details, its election as leader, the node that holds the virtual addresses, and the first configuration. Confined to
/// the control thread.
///
/// Each kind has at most one proposal in flight. Proposals are derived from the current cluster state each time, so a
/// lost proposal is retried and an applied one is not.
final class AutomaticProposalController {
    private enum Kind: Int, CaseIterable, Sendable {
        case member, leader, virtualAddresses, seed, forget, expire, ticketKey, stickySecret, names, issuerKeys
        case backendSelection, kubernetes
    }

    private let context: NodeContext
    private let status: NodeStatusReporter
    private let proposer: AutomaticProposalSubmitter
    private let names: DNSController
    private let kubernetes: KubernetesController
    private let issuerKeys: JWTIssuerKeyController
    private let pending: InFlightProposals<Kind>
    private var reporter: HealthReporter
    /// The applied Raft log index at the previous update. A change makes the health reporter compare its results with
    /// the replicated state again.
    private var applied: LogIndex?
    private var reportSchedule = NodeReportScheduler()
    private var vitalsSchedule: NodeVitalsSchedule = NodeVitalsSchedule()
    private var handover = DrainHandoverTimer()
    private var addressHolder: AddressHolderRecorder
    private var ticketKeySchedule = TicketKeyRotationSchedule()
    private var absences = AbsentNodeTracker()
    private var leases = BackendRegistrationLeases()

    private var node: NodeConfiguration { context.configuration }
    private var dataPlane: DataPlaneState { context.dataPlane }

    init(
        _ context: NodeContext, _ status: NodeStatusReporter, _ proposer: AutomaticProposalSubmitter,
        names: DNSController, kubernetes: KubernetesController, issuerKeys: JWTIssuerKeyController
    ) {
        self.context = context
        self.status = status
        self.proposer = proposer
        pending = InFlightProposals(proposer)
        self.names = names
        self.kubernetes = kubernetes
        self.issuerKeys = issuerKeys
        reporter = HealthReporter(node: context.configuration.node.id, hasRestarted: !context.isUpgrade)
        addressHolder = AddressHolderRecorder(node: context.configuration.node.id)
    }

    /// The time at which `update` must run again, to report a handover, health check results or changed backends.
    var nextDeadline: Instant {
        min(reporter.nextDeadline, names.nextDeadline, kubernetes.nextDeadline, handover.nextDeadline)
    }

    func replaceBackends(of configuration: GatewayConfiguration) { reporter.replaceBackends(of: configuration) }

    func observe(_ verdict: HealthVerdict, on backend: BackendKey) {
        reporter.observe(verdict, on: backend, at: .now())
    }

    /// Sends this node's status reports to its peers and makes the Raft proposals that are due. Call after every event
    /// and periodically.
    func update() {
        guard let view = context.view.current else { return }
        publishReport(view, at: .now())
        publishVitals(view, at: .now())
        let others = MemberDirectory(of: view, node).members.map(\.id).filter { $0 != node.node.id }
        absences.update(for: others, present: view.connected, now: .now())
        updateRegistrationLeases(view, at: .now())
        addressHolder.update(
            leadsWithQuorum: view.raft.role == .leader && view.raft.hasQuorum,
            holdsAddresses: !view.heldAddresses.isEmpty, at: .now())
        reporter.canPropose = view.raft.hasQuorum && view.raft.leader != nil
        guard reporter.canPropose else { return }
        for kind in Kind.allCases where !pending.mustWait(for: kind) {
            if let command = command(kind, view) { pending.propose(command, for: kind) }
        }
        if view.raft.applied != applied { reporter.stateHasChanged = true }
        applied = view.raft.applied
        // Proposals of backend health need no in-flight tracking here, because the health reporter itself waits before
        // it repeats one.
        if let report = reporter.report(comparedWith: view.state, at: .now(), stamp: .now()) {
            proposer.propose(.reportHealth(report), timeout: AutomaticProposalSubmitter.timeout) {}
        }
    }

    private func publishReport(_ view: ClusterStateView, at now: Instant) {
        if view.connected.isEmpty { return }
        guard reportSchedule.isDue(NodeRole(view.raft.role), view.raft.term, view.heldAddresses, at: now) else {
            return
        }
        let report = NodeReport(
            of: view, dataPlane: dataPlane, renewals: context.renewals.serials(at: now), sample: status.takeSample())
        if reportSchedule.recordIfWorthSending(report, at: now) { context.raft.publish(info: report.encoded()) }
    }

    private func publishVitals(_ view: ClusterStateView, at now: Instant) {
        let hasHandedOver = handover.update(
            isDrained: view.state.drained.contains(node.node.id), holdsAddresses: !view.heldAddresses.isEmpty, at: now)
        dataPlane.vitals.update { [sessionKey = dataPlane.sessionKeyring.publicKey(at: now)] in
            ($0.hasHandedOver, $0.sessionKey) = (hasHandedOver, sessionKey)
        }
        let report = dataPlane.vitals.current
        guard vitalsSchedule.recordIfDue(report, openedConnections: view.openedConnections, at: now) else { return }
        let message = report.encoded(wallTime: .now())
        for peer in view.connected { context.raft.send(peerMessage: message, to: peer) }
    }

    private func command(_ kind: Kind, _ view: ClusterStateView) -> ClusterStateCommand? {
        let isLeader = view.raft.role == .leader
        switch kind {
        case .member: return describeMember(view)
        case .leader: return isLeader ? leaderElectedCommand(view) : nil
        case .virtualAddresses: return addressHolderCommand(view)
        case .seed: return seedCommand(view, isLeader: isLeader)
        case .expire: return isLeader ? expireRegistrations() : nil
        case .ticketKey: return isLeader ? rotateTicketKeysCommand(view) : nil
        case .stickySecret: return isLeader && view.state.lacksStickySecret ? .newStickySecret(at: .now()) : nil
        case .backendSelection: return dataPlane.backendSelectionCommand(view)
        case .names: return isLeader ? names.nextCommand(view) : nil
        case .kubernetes: return isLeader ? kubernetes.nextCommand(view) : nil
        case .issuerKeys: return isLeader ? issuerKeys.command(view.state) : nil
        case .forget: return isLeader ? removeReportsOfAbsentNodes(view) : nil
        }
    }

    private func describeMember(_ view: ClusterStateView) -> ClusterStateCommand? {
        guard let peer = node.localPeer, view.state.desiredRoles[node.node.id] != .removed else { return nil }
        let record = MemberRecord(
            id: node.node.id, name: node.node.name, raft: peer.raft.description, admin: peer.admin.description,
            version: gwnodeVersion)
        return view.state.members[record.id] == record ? nil : .describeMember(record, at: .now())
    }

    private func leaderElectedCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        let known = view.state.leader?.term ?? .zero
        guard known < view.raft.term else { return nil }
        return .leaderElected(LeaderRecord(node: node.node.id, term: view.raft.term, at: .now()))
    }

    private func addressHolderCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        guard !view.isAnycast else { return nil }
        return addressHolder.record(
            after: view.state.virtualAddressHolder, in: view.raft.term, at: .now(), stamp: .now()
        )
        .map(ClusterStateCommand.virtualAddressesMoved)
    }

    /// Returns the command that applies the first configuration. Reports a problem instead if that is unsafe, or if a
    /// member cannot read it.
    private func seedCommand(_ view: ClusterStateView, isLeader: Bool) -> ClusterStateCommand? {
        let subject: String = "first configuration"
        guard isLeader, view.state.configuration == nil, let seed = context.seed else {
            dataPlane.vitals.resolveProblem(subject)
            return nil
        }
        if let problem = seed.unsafeSetting {
            dataPlane.vitals.recordProblem(
                subject, .outage, summary: "cannot apply \(seed.path): line \(problem.line): \(problem.message)",
                effect: "clients get no response; \(problem.hint)", command: "gwnode config apply \(seed.path)")
            return nil
        }
        let gate: LevelGate = LevelGate(view.state, view.memberReleases(node), sensitiveSettings: [])
        let admission: LevelGate.Admission = gate.admit(seed.command, needing: seed.levelRequirement)
        if case .refuse(let refusal) = admission {
            dataPlane.vitals.recordProblem(
                subject, .outage, summary: "cannot apply \(seed.path): \(refusal)", effect: "clients get no response")
            return nil
        }
        dataPlane.vitals.resolveProblem(subject)
        // `LevelController` raises the level of a cluster without a configuration.
        guard case .propose(let command) = admission, !view.state.lacksStickySecret else { return nil }
        return command
    }

    private func updateRegistrationLeases(_ view: ClusterStateView, at now: Instant) {
        guard view.raft.role == .leader else { return leases.reset() }
        // Ignore old status reports, or the last report of a dead node would keep renewing the backend registrations
        // that it lists forever.
        let fresh = view.lastReports.values.lazy.filter { now - $0.at <= RecentRegistrationRenewals.retention }
        let renewed = fresh.flatMap(\.report.renewals) + context.renewals.serials(at: now)
        leases.updateAsLeader(in: view.raft.term, view.state.registrations, renewed: renewed, now: now)
    }

    private func expireRegistrations() -> ClusterStateCommand? {
        let expired = leases.expired(at: .now())
        return expired.isEmpty ? nil : .expireRegistrations(expired, at: .now())
    }

    /// Returns the command that rotates the session ticket keys, if a rotation is due and a listener uses TLS.
    private func rotateTicketKeysCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        guard let date = ticketKeySchedule.dateOfNextKey(after: view.state.ticketKeys, at: .now(), .now()),
            dataPlane.configuration?.listeners.contains(where: { $0.tls != nil }) == true
        else { return nil }
        return .rotateTicketKeys(ReplicatedSessionTicketKeys.Entry(key: .random(), at: date))
    }

    private func removeReportsOfAbsentNodes(_ view: ClusterStateView) -> ClusterStateCommand? {
        let absent = absences.absentNodesWithReports(in: view.state, now: .now())
        return absent.isEmpty ? nil : .removeHealthReports(of: absent, at: .now())
    }
}
