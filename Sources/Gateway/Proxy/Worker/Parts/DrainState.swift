import Posix

/// The progress of a worker's graceful shutdown.
struct DrainState {
    private(set) var isActive = false
    /// The time at which the worker exits even if it still has clients.
    private(set) var deadline = Instant.distantFuture
    private(set) var admitsRequests = true
    /// The time after which open connections may not start another request.
    private(set) var admissionDeadline = Instant.distantFuture

    mutating func start(until deadline: Instant, admittingUntil admissionDeadline: Instant) {
        isActive = true
        self.deadline = deadline
        self.admissionDeadline = min(self.admissionDeadline, admissionDeadline)
    }

    mutating func stopAdmitting() {
        admitsRequests = false
        admissionDeadline = .distantFuture
    }
}
