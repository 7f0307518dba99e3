import Posix
import Raft

/// The `AddressController` that delegates to the guard process: it forwards the lease and tracks the guard's reports.
/// While no guard is running, the node holds no address and resigns as leader.
package final class GuardAddressController: AddressController {
    /// A guard that does not confirm a command within this time is killed and replaced.
    private static let patience = Nanoseconds.seconds(1)
    /// A guard counts as lost if it still reports addresses this long after its lease expired, because it must have
    /// missed the extension.
    private static let grace = Nanoseconds.milliseconds(50)

    private let link: GuardSupervisor
    private var wanted: [IPAddress] = []
    private var lease: Lease?
    private var share = AddressShare.all
    /// The addresses requested by commands that the guard may not have executed yet.
    private var ordered: Set<IPAddress> = []
    private var isShuttingDown = false
    private var resignations = ClaimBackoff()
    private var lastHeld: [IPAddress] = []

    /// Starts the guard and waits until it is ready. Both callbacks run on another thread. `onChange` signals that the
    /// guard's state changed and a turn is due.
    package init(
        interface: String, claim: InterfaceLock, custody: DescriptorStore?, onChange: @escaping @Sendable () -> Void,
        noteTroubles: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        link = try GuardSupervisor(
            interface: interface, claim: claim, custody: custody, onChange: onChange, noteTroubles: noteTroubles)
    }

    package init(
        adopting passed: GuardHandoff, interface: String, custody: DescriptorStore?, onChange: @escaping @Sendable () -> Void,
        noteTroubles: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        link = try GuardSupervisor(
            adopting: passed, interface: interface, custody: custody, onChange: onChange, noteTroubles: noteTroubles)
    }

    deinit { link.stop() }

    package func leaveToNewProcess() { link.leaveToNewProcess() }

    /// A function that returns the state that the new process needs to adopt the guard, or nil if no guard is running.
    /// Call it after `detachForUpgrade`, on any thread except the one that runs the turns.
    package var pass: @Sendable () -> GuardHandoff? { { [link] in link.pass() } }

    package var held: [IPAddress] { link.view.state?.held ?? [] }
    package var fence: AddressFence { link.view.state?.fence ?? .guard }

    package var canHold: Bool { true }

    package var guardIdentity: GuardIdentity? { link.view.identity }

    package var isClear: Bool {
        let view = link.view
        guard let state = view.state else { return view.isCleared }
        return state.isClear && state.sequence == view.sequence
    }

    package func configure(addresses: [IPAddress], ports: [UInt16]) {
        wanted = addresses
        link.set(addresses: addresses)
    }

    /// The addresses that may be on the machine. This includes all requested addresses until the guard confirms the
    /// last command.
    package var occupied: Set<IPAddress> {
        let view = link.view
        guard let state = view.state else { return view.isCleared ? [] : Set(wanted) }
        return Set(state.held + state.stuck).union(state.sequence == view.sequence ? [] : ordered)
    }

    package var refused: Set<IPAddress> { link.view.refused }

    package func keepBack(_ hold: IngressBlock, for addresses: Set<IPAddress>) {
        link.keepBack(hold, for: hold == .nothing ? [] : Array(addresses))
    }

    package var onHold: IngressBlock { link.view.state?.onHold ?? .nothing }

    /// A function that sets the nodes that the guard notifies of a release. It may be called on any thread.
    package var setWitnesses: @Sendable (NoticePeers) -> Void { { [link] in link.set(witnesses: $0) } }

    package func turn(now: Instant, lease: Lease?, share: AddressShare, isShuttingDown: Bool) -> AddressTurnResult {
        let view = link.takeView()
        // Addresses that an exited guard held must not be claimed again in the same term.
        let usable = lease.flatMap { isUsable($0, by: share, view) ? $0 : nil }
        if usable != self.lease || share != self.share || isShuttingDown != self.isShuttingDown || view.needsLease {
            // The guard may still execute an unconfirmed command, so keep counting its addresses.
            ordered = view.unconfirmedSince == nil ? [] : ordered
            if usable != nil { ordered.formUnion(share.wanted(of: wanted)) }
            self.lease = usable
            self.share = share
            self.isShuttingDown = isShuttingDown
            link.give(lease: usable, share: share, isShuttingDown: isShuttingDown, at: now)
        }
        if let since = view.unconfirmedSince, now - since > Self.patience { link.replaceGuard("does not respond") }

        if view.resignation == .carrierLost, link.isStale() {
            link.replaceGuard("uses an interface that no longer exists")
        }

        var turn = AddressTurnResult(
            nextDeadline: view.unconfirmedSince.map { $0 + Self.patience + .milliseconds(1) } ?? .distantFuture,
            resignation: view.resignation, hasChanged: held(in: view) != lastHeld)
        lastHeld = held(in: view)
        guard let lease, !share.wanted(of: wanted).isEmpty, !isShuttingDown else { return turn }
        if isLost(lease, share, view, now) {
            if now >= resignations.next {
                resignations.record(at: now)
                turn.resignation = .guardLost
                Log.warning(
                    "vip: resigning as leader, \(VirtualIPClaimState.Reason.guardLost)",
                    [.event("leadership-resigned"), .reason("\(VirtualIPClaimState.Reason.guardLost)")])
            }
            turn.nextDeadline = min(turn.nextDeadline, resignations.next)
        } else if let end = view.state?.holdsUntil, !lastHeld.isEmpty {
            turn.nextDeadline = min(turn.nextDeadline, end + Self.grace)
        }
        return turn
    }

    /// Returns false for a leader lease from a term in which a guard was lost. Borrowed addresses are exempt, because
    /// the leader decides whether to lend them again.
    private func isUsable(_ lease: Lease, by share: AddressShare, _ view: GuardSupervisor.View) -> Bool {
        share.tenure == .borrowed || lease.term > view.lostThrough
    }

    private func held(in view: GuardSupervisor.View) -> [IPAddress] { view.state?.held ?? [] }

    /// Returns whether the guard cannot hold the addresses under this lease, because it is not running, was lost in
    /// this term or missed an extension.
    private func isLost(_ lease: Lease, _ share: AddressShare, _ view: GuardSupervisor.View, _ now: Instant) -> Bool {
        guard let state = view.state, isUsable(lease, by: share, view) else { return true }
        return !state.held.isEmpty && now >= state.holdsUntil + Self.grace
    }
}
