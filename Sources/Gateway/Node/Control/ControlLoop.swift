import Glibc
import Model
import Posix
import Raft
import State

/// The control thread's event loop. It turns the replicated state and local observations into routing tables for the
/// workers and targets for the health prober, and makes this node's automatic proposals.
enum ControlLoop {
    enum Event: Sendable {
        /// The consensus thread has published a cluster snapshot with a change of state, role, membership or
        /// connectivity.
        case viewChanged
        /// The health prober's verdict on a backend has changed.
        case verdict(BackendKey, HealthVerdict)
        /// Runs work on the control thread because it would take too long on the thread that posted it.
        case perform(@Sendable () -> Void)
        case reloadCertificates
        case stop
    }

    static let mailboxCapacity = 16_384
    /// The longest time between two iterations of the control loop, so that status reports are sent and lost Raft
    /// proposals are retried even without events.
    static let tickInterval = Nanoseconds.milliseconds(250)
    /// The sleep after a control loop iteration that handled events, which lets further events accumulate into one
    /// batch.
    static let batchDelay = Nanoseconds.milliseconds(2)

    /// Runs the control loop until it receives `Event.stop`.
    static func run(
        _ mailbox: Mailbox<Event>, _ dataPlane: DataPlaneController, _ proposer: AutomaticProposalSubmitter,
        _ proposals: AutomaticProposalController,
        _ members: MembershipController, _ trust: TrustController, _ rollback: RollbackController,
        _ scaling: ScalingController, _ addresses: VirtualIPMemberConflictFilter, _ fitness: NodeFitnessController,
        _ limits: RateLimitController,
        _ certificates: ACMECertificateController, _ services: NodeAdminServices,
        access: AdminAccessController, notifyWatchers: () -> Void
    ) {
        while true {
            let deadline = min(proposals.nextDeadline, dataPlane.nextDeadline, services.liveStats.nextDeadline)
            mailbox.wait(until: min(deadline, .now() + tickInterval))
            var hasChanges = false
            let events = mailbox.drain()
            for event in events {
                switch event {
                case .viewChanged: hasChanges = true
                case .verdict(let backend, let verdict):
                    hasChanges = true
                    dataPlane.record(verdict, on: backend)
                    proposals.observe(verdict, on: backend)
                case .perform(let body): body()
                case .reloadCertificates: dataPlane.reloadCertificates()
                case .stop:
                    scaling.stop()
                    return dataPlane.stop()
                }
            }
            limits.update(services.view.current)
            dataPlane.update()
            certificates.update()
            addresses.update()
            access.update()
            fitness.update()
            if services.updateLive(hasChanges: hasChanges) { hasChanges = true }
            proposals.update()
            proposer.update()
            members.update(fitness.succession.eligibility)
            trust.update(members.rosters.adopted)
            rollback.update()
            scaling.update()
            if hasChanges { notifyWatchers() }
            // Sleep briefly, so that thousands of changes per second are batched into a few hundred loop iterations.
            if !events.isEmpty { sleep(for: batchDelay) }
        }
    }
}
