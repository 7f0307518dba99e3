import Gateway
import Glibc
import Posix
import Raft

/// The control thread's event loop. It turns the replicated state and local observations into routing tables for the
/// workers and targets for the health prober, and makes this node's automatic proposals.
enum ControlLoop {
    enum Event: Sendable {
        /// The consensus thread has published a view with relevant changes.
        case viewChanged
        /// The health prober's verdict on a backend has changed.
        case verdict(BackendKey, HealthVerdict)
        /// Runs work that would take too long on the thread that posted it.
        case perform(@Sendable () -> Void)
        case reloadCertificates
        case stop
    }

    static let mailboxCapacity = 16_384
    /// The longest time between two turns, so that node reports are sent and lost proposals are retried even without
    /// events.
    static let beat = Nanoseconds.milliseconds(250)
    /// The sleep after a turn that handled events, which lets further events accumulate into one batch.
    static let turnPauseMilliseconds: Int32 = 2

    /// Runs the control loop until it receives `Event.stop`.
    static func run(
        _ mailbox: Mailbox<Event>, _ serving: DataPlaneController, _ proposer: Proposer, _ proposals: ProposalController,
        _ members: MembershipController,
        _ scaling: ScalingController, _ addresses: VirtualAddressFilter, _ fitness: FitnessController, _ limits: RateLimitController,
        _ certificates: CertificateController, _ services: NodeAdminServices,
        tellWatchers: () -> Void
    ) {
        while true {
            let deadline = min(proposals.nextDeadline, serving.nextDeadline, services.liveBoard.nextDeadline)
            mailbox.wait(until: min(deadline, .now() + beat))
            var hasNews = false
            let events = mailbox.drain()
            for event in events {
                switch event {
                case .viewChanged: hasNews = true
                case .verdict(let backend, let verdict):
                    hasNews = true
                    serving.note(verdict, on: backend)
                    proposals.observe(verdict, on: backend)
                case .perform(let body): body()
                case .reloadCertificates: serving.reloadCertificates()
                case .stop: return serving.end()
                }
            }
            limits.follow(services.view.current)
            serving.update()
            certificates.update()
            addresses.update()
            fitness.update()
            if services.updateLive(hasNews: hasNews) { hasNews = true }
            proposals.update()
            proposer.update()
            members.update(fitness.succession.eligibility)
            scaling.update()
            if hasNews { tellWatchers() }
            // Sleep briefly, so that thousands of changes per second are batched into a few hundred turns.
            if !events.isEmpty { _ = poll(nil, 0, turnPauseMilliseconds) }
        }
    }
}
