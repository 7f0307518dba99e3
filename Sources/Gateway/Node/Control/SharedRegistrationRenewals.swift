import Posix
import State
import Synchronization

/// The recent renewals of backend registrations. The admin thread records them, and the control thread reports them to
/// the leader.
final class SharedRegistrationRenewals: Sendable {
    private let recent = Lock(RecentRegistrationRenewals())

    func record(_ serial: UInt64) { recent.withLock { $0.record(serial, now: .now()) } }
    func serials(at now: Instant) -> [UInt64] { recent.withLock { $0.serials(at: now) } }
}
