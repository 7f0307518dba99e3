package struct BackendStats: Sendable {
    package var requests: Int
    package var failures: Int
    package var activeRequests: Int
    package var isAvoided: Bool
    package var ejections: Int
    package var failureKinds: [PassiveHealthFailure.Kind: UInt64]

    package init(
        requests: Int, failures: Int, activeRequests: Int, isAvoided: Bool, ejections: Int = 0,
        failureKinds: [PassiveHealthFailure.Kind: UInt64] = [:]
    ) {
        self.requests = requests
        self.failures = failures
        self.activeRequests = activeRequests
        self.isAvoided = isAvoided
        self.ejections = ejections
        self.failureKinds = failureKinds
    }
}
