import Posix
import Synchronization
import TLS

/// Owns the counters of one backend. It lives as long as a routing table or a request in flight refers to them.
package final class BackendRuntime: Sendable {
    package let counters: BackendCountersReference
    /// The reason why the backend was last avoided, for status reports. It is written rarely.
    private let lastFailure = Mutex<PassiveFailure?>(nil)
    private let lastEjection = Mutex<EjectionCause?>(nil)
    private let failureLines = Mutex(LogThrottle())
    /// The backend's usability in the newest routing table.
    private let standing = Mutex(Usability.out)

    init() {
        let pointer = UnsafeMutablePointer<BackendCounters>.allocate(capacity: 1)
        pointer.initialize(to: BackendCounters())
        counters = BackendCountersReference(pointer: pointer)
    }

    deinit {
        counters.pointer.deinitialize(count: 1)
        counters.pointer.deallocate()
    }

    /// Whether a routing table sends requests to a backend.
    enum Usability {
        case out
        /// The backend gets requests although health checks cannot reach it, because they reach no other backend
        /// either.
        case doubted
        case well
    }

    /// Records the backend's usability in a new routing table, and updates the counters if it has changed.
    func note(_ standing: Usability, since now: Instant) {
        let before = self.standing.withLock { known in
            defer { known = standing }
            return known
        }
        if standing == before { return }
        switch standing {
        case .out: break
        case .doubted: counters.pointee.noteUnreachable(at: now)
        case .well: counters.pointee.noteUsable(since: now)
        }
    }

    /// Steers new requests away from the backend until `instant`, and records the reason for status reports.
    package func avoid(until instant: Instant, because reason: PassiveFailure) {
        lastFailure.withLock { $0 = reason }
        counters.pointee.avoid(until: instant)
    }

    package func eject(until instant: Instant, because cause: EjectionCause) {
        lastEjection.withLock { $0 = cause }
        counters.pointee.eject(until: instant)
    }

    /// Rate-limits the log lines about this backend's failures. Returns the suffix for the next line, or nil if that
    /// line must be suppressed.
    func nextFailureLine(at now: Instant) -> String? { failureLines.withLock { $0.next(at: now) } }

    /// Returns the reason why the backend is currently avoided or ejected, or nil if it is neither.
    package func avoidance(at now: Instant) -> BackendAvoidance? {
        let end = counters.pointee.ejectionEnd()
        if end > now, let cause = lastEjection.withLock({ $0 }) { return .ejected(cause, remaining: end - now) }
        guard counters.pointee.isPassedOver(at: now) else { return nil }
        return lastFailure.withLock { $0 }.map { .suspected($0) }
    }
}

/// The reason why a node steers new requests away from a backend that health checks report as healthy.
package enum BackendAvoidance: Equatable, Sendable, CustomStringConvertible {
    /// A recent request could not reach the backend.
    case suspected(PassiveFailure)
    /// Outlier detection has ejected the backend for failing requests.
    case ejected(EjectionCause, remaining: Nanoseconds)

    package var description: String {
        switch self {
        case .suspected(let failure): "avoided for a moment: \(failure)"
        case .ejected(let cause, let remaining):
            "ejected: \(cause), back in \(Int(remaining.seconds.rounded(.up))) s"
        }
    }
}

/// An unretained reference to a backend's counters. The owner of the `BackendRuntime` keeps them alive.
package struct BackendCountersReference: @unchecked Sendable {
    fileprivate let pointer: UnsafeMutablePointer<BackendCounters>

    @inline(__always)
    package var pointee: BackendCounters {
        _read { yield pointer.pointee }
    }
}
