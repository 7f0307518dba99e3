import Posix
import Raft

/// Decides which hook commands a node runs. `VirtualIPClaimStateMachine` says when the addresses are wanted, and one
/// `VirtualIPHookStateMachine` for each address gets there. It has no clock and starts no processes.
package struct VirtualIPHookCoordinator: Sendable {
    package struct Turn: Sendable {
        /// The hook commands to start or kill at once.
        package var commands: [(address: IPAddress, action: VirtualIPHookStateMachine.Action)] = []
        package var releases: [(address: IPAddress, reason: VirtualIPClaimStateMachine.Reason)] = []
        package var resignation: VirtualIPClaimStateMachine.Reason?
    }

    /// How long an address stays after its lease has expired. The lease or loan has usually returned by then, and
    /// another node's claim would take the address anyway.
    private static let electionGrace: Nanoseconds = .seconds(2)

    private let limits: VirtualIPHookSettings.Limits
    private var claim: VirtualIPClaimStateMachine = VirtualIPClaimStateMachine()
    private var machines: [IPAddress: VirtualIPHookStateMachine] = [:]
    private var failures: [(address: IPAddress, failure: VirtualIPHookStateMachine.Failure)] = []
    private var isBorrower: Bool = false
    private var leaseEnd: Instant = .zero
    /// Whether the old process of an upgrade may have left the addresses of the first configuration in place.
    private var isUpgrade: Bool
    package var withheld: Set<IPAddress> = []
    private(set) var configured: [IPAddress] = []
    /// The virtual addresses that this node should hold but does not, each with the reason.
    private(set) var refusals: [IPAddress: VirtualIPClaimStateMachine.Reason] = [:]

    package init(_ limits: VirtualIPHookSettings.Limits, isUpgrade: Bool = false) {
        (self.limits, self.isUpgrade) = (limits, isUpgrade)
    }

    package var held: [IPAddress] { configured.filter { machines[$0]?.isHeld == true } }
    package var stayingUntilClaimed: [IPAddress] { configured.filter { machines[$0]?.staysUntilClaimed == true } }
    package var isClear: Bool { machines.values.allSatisfy(\.isClear) }
    package var isReleased: Bool { machines.values.allSatisfy(\.isReleased) }
    var occupied: Set<IPAddress> { Set(machines.filter(\.value.isOccupied).keys) }
    var unreleasable: Set<IPAddress> { Set(machines.filter(\.value.cannotRelease).keys) }
    package var nextDeadline: Instant { machines.values.map(\.nextDeadline).reduce(claim.nextDeadline, min) }

    package mutating func configure(_ addresses: [IPAddress]) {
        configured = addresses
        for address in addresses where machines[address] == nil {
            machines[address] = VirtualIPHookStateMachine(address, limits, isUpgrade: isUpgrade)
        }
        for address in machines.keys { machines[address]?.isConfigured = addresses.contains(address) }
        if !addresses.isEmpty { isUpgrade = false }
    }

    /// Records that a hook command has ended. Call `turn` next.
    package mutating func handleExit(of address: IPAddress, _ outcome: VirtualIPHookOutcome, at now: Instant) {
        if let failure = machines[address]?.handleExit(outcome, at: now) { failures.append((address, failure)) }
    }

    package mutating func turn(_ conditions: VirtualIPClaimStateMachine.Conditions) -> Turn {
        var turn = Turn()
        perform(claim.turn(conditions), conditions, &turn)
        if let lease = conditions.lease { (isBorrower, leaseEnd) = (conditions.tenure == .borrowed, lease.validUntil) }
        for (address, failure) in failures where claim.held.contains(address) {
            let reason: VirtualIPClaimStateMachine.Reason = failure == .notPresent ? .removedExternally : .claimFailed
            if failure != .releaseFailed { refusals[address] = reason }
            perform(claim.refuse(address, because: reason, conditions), conditions, &turn)
        }
        failures = []
        refusals = refusals.filter {
            conditions.lease != nil && configured.contains($0.key) && machines[$0.key]?.isHeld != true
        }
        for address in Array(machines.keys) {
            machines[address]?.isWithheld = withheld.contains(address)
            if conditions.isShuttingDown || withheld.contains(address) && !claim.held.contains(address) {
                machines[address]?.setWantedTerm(nil)
            }
            while let action = machines[address]?.nextAction(at: conditions.now) {
                turn.commands.append((address, action))
            }
        }
        machines = machines.filter { $0.value.isConfigured || !$0.value.isReleased }
        return turn
    }

    private mutating func perform(
        _ actions: [VirtualIPClaimStateMachine.Action], _ conditions: VirtualIPClaimStateMachine.Conditions,
        _ turn: inout Turn
    ) {
        for action in actions {
            switch action {
            case .claim(let address): machines[address]?.setWantedTerm(conditions.lease?.term)
            case .announce: break
            case .release(let address, let reason):
                // After a pause, the node may notice that it was deposed before it notices the lapse.
                let hasLapsed: Bool = reason == .leaseExpired || reason == .leadershipLost && conditions.now >= leaseEnd
                if hasLapsed, isBorrower || limits.toleratesLapses {
                    machines[address]?.suspend(until: conditions.now + Self.electionGrace, spansTerms: isBorrower)
                } else {
                    machines[address]?.setWantedTerm(nil)
                }
                turn.releases.append((address, reason))
            case .resign(let reason): turn.resignation = reason
            }
        }
    }
}
