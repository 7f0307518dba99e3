import Model
import Posix

/// One attempt to get a backend to handle a request.
package struct BackendAttempt {
    /// The backend connection that carries the request, or that is being opened for it.
    var connection = ConnectionSlot.none
    /// The backend's index within the request's upstream, or -1 if no attempt is in progress.
    var backendIndex: Int32
    /// The start time of the attempt. The value remains valid after the attempt has ended.
    var startedAt: Instant
    /// Whether the attempt counts against its upstream's concurrency limit in `UpstreamConcurrencyGate`.
    var holdsPermit = false
    /// Whether the backend has neither accepted nor refused the connection.
    var wasNotAccepted = false
    var hasErrorStatus = false
    /// Whether the backend read the request and then closed the connection, as a worker does that the request kills.
    var wasClosedAfterReading = false
    /// Whether the request's method allows a retry after such a close.
    var isIdempotent = true

    package init(backendIndex: Int32 = -1, startedAt: Instant = .zero) {
        (self.backendIndex, self.startedAt) = (backendIndex, startedAt)
    }

    func midpoint(until now: Instant) -> Instant { startedAt + (now - startedAt) / 2 }

    mutating func note(_ failure: PassiveHealthFailure) {
        wasNotAccepted = failure.isUnacceptedConnection
        hasErrorStatus = failure.kind == .status
    }
}
