import Posix
import Raft

/// The `VirtualIPController` that delegates to the guard process: it forwards the lease and tracks the guard's reports.
/// While no guard is running, the node holds no address and resigns as leader.
package final class GuardVirtualIPController: VirtualIPController {
    private let supervisor: VirtualIPGuardSupervisor
    private var configured: [IPAddress] = []
    private var networks: [IPAddress: AddressNetwork] = [:]
    private var lease: LeaderLease?
    private var share = VirtualIPsToHold.all
    private var requested = UnconfirmedClaims()
    private var isShuttingDown = false
    private var resignationBackoff = VirtualIPClaimBackoff()
    private var responsiveness: GuardResponsiveness = GuardResponsiveness()
    private var lastHeld: [IPAddress] = []

    /// Starts the guard process, which adds and removes the virtual addresses, and waits until it is ready. Both
    /// callbacks run on another thread. `onChange` signals that the guard's state changed and that `turn` must be
    /// called.
    package init(
        target: VirtualIPGuardTarget, interfaceLock: NetworkInterfaceLock, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(VirtualIPError) {
        supervisor = try VirtualIPGuardSupervisor(
            target: target, interfaceLock: interfaceLock, descriptorStore: descriptorStore, onChange: onChange,
            onProblemsChanged: onProblemsChanged)
    }

    package init(
        adopting handoff: VirtualIPGuardUpgradeHandoff, target: VirtualIPGuardTarget, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(VirtualIPError) {
        supervisor = try VirtualIPGuardSupervisor(
            adopting: handoff, target: target, descriptorStore: descriptorStore, onChange: onChange,
            onProblemsChanged: onProblemsChanged)
    }

    deinit { supervisor.stop() }

    package func detachForUpgrade() { supervisor.detachForUpgrade() }

    /// A function that stops supervising the guard process and returns what the new process of an upgrade needs to
    /// adopt it, or nil if no guard is running. Call it after `detachForUpgrade`, on any thread except the one that
    /// calls `turn`.
    package var handOffGuard: @Sendable () -> VirtualIPGuardUpgradeHandoff? {
        { [supervisor] in supervisor.handOffGuard() }
    }

    package var held: [IPAddress] { supervisor.view.state?.held ?? [] }
    package var reportedLosses: Int { supervisor.view.reportedLosses }
    package var fence: VirtualIPFenceKind { supervisor.view.state?.fence ?? .guard }

    package var canHoldAddresses: Bool { true }

    package var guardIdentity: GuardPIDAndVersion? { supervisor.view.identity }

    package var canHoldAlone: Bool { supervisor.view.state != nil }

    /// The addresses that the guard holds under a local lease, with its end. After an upgrade, they are the previous
    /// process's.
    package var heldAlone: (addresses: [IPAddress], until: Instant)? {
        supervisor.view.state.flatMap { $0.localLease == .inUse ? ($0.held, $0.holdsUntil) : nil }
    }

    /// What the guard was last told about anycast. The new process of an upgrade continues that until it has read the
    /// configuration.
    package var anycast: AnycastMode {
        supervisor.view.state?.localLease != .anycast ? .off : held.isEmpty ? .withdrawn : .announcing
    }

    package var isClear: Bool {
        let view = supervisor.view
        guard let state = view.state else { return view.isCleared }
        return state.isClear && state.sequence == view.lastSequence
    }

    package func setNetworks(_ networks: [IPAddress: AddressNetwork]) { self.networks = networks }

    package func configure(addresses: [IPAddress], ports: ServedPorts) {
        configured = addresses
        supervisor.set(addresses: addresses, networks: networks)
    }

    /// The virtual addresses that may be assigned on this machine. This includes all requested addresses until the
    /// guard process confirms the last command.
    package var occupied: Set<IPAddress> {
        let view = supervisor.view
        guard let state = view.state else { return view.isCleared ? [] : Set(configured) }
        return Set(state.held + state.pendingRemoval).union(
            state.sequence == view.lastSequence ? [] : requested.addresses)
    }

    package var refused: Set<IPAddress> { supervisor.view.refused }

    package func blockIngress(_ block: IngressBlockLevel, for addresses: Set<IPAddress>) {
        supervisor.blockIngress(block, for: block == .nothing ? [] : Array(addresses))
    }

    package var ingressBlock: IngressBlockLevel { supervisor.view.state?.ingressBlock ?? .nothing }

    /// A function that sets the nodes that the guard process notifies when it releases the virtual addresses. It may be
    /// called on any thread.
    package var setNoticePeers: @Sendable (ReleaseNoticeRecipients) -> Void {
        { [supervisor] in supervisor.set(noticePeers: $0) }
    }

    package func turn(now: Instant, lease: LeaderLease?, share: VirtualIPsToHold, isShuttingDown: Bool)
        -> VirtualIPTurnResult
    {
        let view = supervisor.takeView()
        // Ignore the lease if the guard process exited in its term, because the virtual addresses that it held must not
        // be claimed again in that term.
        let usable = lease.flatMap { isUsable($0, by: share, view) ? $0 : nil }
        requested.update(areAllConfirmed: view.unconfirmedSince == nil)
        if usable != self.lease || share != self.share || isShuttingDown != self.isShuttingDown || view.needsLease {
            if usable != nil { requested.insert(share.wanted(of: configured)) }
            self.lease = usable
            self.share = share
            self.isShuttingDown = isShuttingDown
            supervisor.sendLease(lease: usable, share: share, isShuttingDown: isShuttingDown, at: now)
        }
        let verdict = responsiveness.check(
            unconfirmedSince: supervisor.view.unconfirmedSince,
            holdsUntil: held(in: view).isEmpty ? nil : view.state?.holdsUntil, at: now,
            isBusy: { view.identity.map { identity in ProcessHandle.isBusy(identity.pid) } ?? false })
        if verdict.mustBeReplaced { supervisor.replaceGuard("does not respond") }

        var turn = VirtualIPTurnResult(
            nextDeadline: verdict.nextCheck, resignation: view.resignation,
            didHeldAddressesChange: held(in: view) != lastHeld)
        turn.hasLapsed = verdict.hasRecoveredFromLapse
        lastHeld = held(in: view)
        guard let lease, share != .anycast, !share.wanted(of: configured).isEmpty, !isShuttingDown else { return turn }
        if view.state == nil || !isUsable(lease, by: share, view) || verdict.hasMissedLease {
            if now >= resignationBackoff.nextAllowedAt {
                resignationBackoff.record(at: now)
                turn.resignation = .guardLost
                Log.warning(
                    "vip: resigning as leader, \(VirtualIPClaimStateMachine.Reason.guardLost)",
                    [.event("leadership-resigned"), .reason("\(VirtualIPClaimStateMachine.Reason.guardLost)")])
            }
            turn.nextDeadline = min(turn.nextDeadline, resignationBackoff.nextAllowedAt)
        }
        return turn
    }

    /// Returns whether virtual addresses may be claimed under `lease`, which is false for a leader's lease from a term
    /// in which the guard process exited. Other leases are exempt: the leader decides whether to lend an address again,
    /// and a lone holder probes first.
    private func isUsable(_ lease: LeaderLease, by share: VirtualIPsToHold, _ view: VirtualIPGuardSupervisor.View)
        -> Bool
    {
        !share.tenure.isLeader || lease.term > view.lastLostTerm
    }

    private func held(in view: VirtualIPGuardSupervisor.View) -> [IPAddress] { view.state?.held ?? [] }
}
