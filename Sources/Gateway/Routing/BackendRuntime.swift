import Posix
import Synchronization
import TLS

/// The counters of one backend, kept as long as a routing table or a request in flight refers to them.
package final class BackendRuntime: Sendable {
    package let counters: BackendCountersReference
    /// For `status`; written rarely.
    private let lastFailure = Mutex<PassiveFailure?>(nil)
    private let lastEjection = Mutex<EjectionCause?>(nil)
    private let failureLines = Mutex(LogPace())
    /// In the newest routing table.
    private let standing = Mutex(Standing.out)

    init() {
        let pointer = UnsafeMutablePointer<BackendCounters>.allocate(capacity: 1)
        pointer.initialize(to: BackendCounters())
        counters = BackendCountersReference(pointer: pointer)
    }

    deinit {
        counters.pointer.deinitialize(count: 1)
        counters.pointer.deallocate()
    }

    /// How a routing table has it take requests.
    enum Standing {
        /// Not at all.
        case out
        /// Its health checks do not reach it, but those of no other backend do either.
        case doubted
        case well
    }

    /// A new routing table has it take requests in another way, or in the same.
    func note(_ standing: Standing, since now: Instant) {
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

    /// Keeps requests away from the backend for a moment.
    package func avoid(until instant: Instant, because reason: PassiveFailure) {
        lastFailure.withLock { $0 = reason }
        counters.pointee.avoid(until: instant)
    }

    package func eject(until instant: Instant, because cause: EjectionCause) {
        lastEjection.withLock { $0 = cause }
        counters.pointee.eject(until: instant)
    }

    /// What ends the line that tells of a failure; nil: it gets none.
    func nextFailureLine(at now: Instant) -> String? { failureLines.withLock { $0.next(at: now) } }

    /// Why new requests are kept away from it now; nil when they are not.
    package func avoidance(at now: Instant) -> BackendAvoidance? {
        let end = counters.pointee.ejectionEnd()
        if end > now, let cause = lastEjection.withLock({ $0 }) { return .ejected(cause, remaining: end - now) }
        guard counters.pointee.isPassedOver(at: now) else { return nil }
        return lastFailure.withLock { $0 }.map { .suspected($0) }
    }
}

/// Why a node sends no new requests to a backend that its upstream calls healthy.
package enum BackendAvoidance: Equatable, Sendable, CustomStringConvertible {
    /// It could not be reached just now.
    case suspected(PassiveFailure)
    /// It answered badly.
    case ejected(EjectionCause, remaining: Nanoseconds)

    package var description: String {
        switch self {
        case .suspected(let failure): "avoided for a moment: \(failure)"
        case .ejected(let cause, let remaining):
            "ejected: \(cause), back in \(Int(remaining.seconds.rounded(.up))) s"
        }
    }
}

/// An unretained way to counters which the owner of the `BackendRuntime` keeps alive.
package struct BackendCountersReference: @unchecked Sendable {
    fileprivate let pointer: UnsafeMutablePointer<BackendCounters>

    @inline(__always)
    package var pointee: BackendCounters {
        _read { yield pointer.pointee }
    }
}
