import Posix

/// The reason why a node steers new requests away from a backend that health checks report as healthy.
package enum BackendAvoidanceReason: Equatable, Sendable, CustomStringConvertible {
    /// A recent request could not reach the backend.
    case suspected(PassiveHealthFailure)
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
