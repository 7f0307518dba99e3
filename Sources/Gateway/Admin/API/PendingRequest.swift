import Posix
import Synchronization

/// The state that all attempts at one admin request share, on whichever thread they run.
package final class PendingRequest: Equatable, Sendable {
    private let abandoned: Atomic<Bool> = Atomic(false)
    private let lastProbe: Lock<(plan: ProbePlan, report: ProbeReport)?> = Lock(nil)

    /// Whether the client has hung up or got a timeout. It may have made a newer change since.
    package var isAbandoned: Bool { abandoned.load(ordering: .acquiring) }

    func abandon() { abandoned.store(true, ordering: .releasing) }

    /// Returns the results of an earlier attempt that tried the same things. If each attempt probed again, a change with
    /// a slow probe would always be overtaken by quicker ones.
    package func report(for plan: ProbePlan) -> ProbeReport? {
        lastProbe.withLock { probe in probe?.plan == plan ? probe?.report : nil }
    }

    package func record(_ report: ProbeReport, for plan: ProbePlan) {
        lastProbe.withLock { probe in probe = (plan, report) }
    }

    package static func == (left: PendingRequest, right: PendingRequest) -> Bool { left === right }
}
