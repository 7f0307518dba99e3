import Testing

/// Shares one cluster among the tests of a serialized suite that only send commands and requests. The tests must not
/// assume a particular configuration revision.
struct SharedCluster: SuiteTrait, TestScoping {
    nonisolated(unsafe) private static var running: TestCluster?

    /// Returns the shared cluster once all nodes have applied the changes of earlier tests.
    static func get() throws -> TestCluster {
        let cluster = try running ?? TestCluster()
        running = cluster
        try cluster.waitUntilCaughtUp()
        return cluster
    }

    func provideScope(
        for test: Test, testCase: Test.Case?, performing tests: @Sendable () async throws -> Void
    ) async throws {
        defer { Self.running = nil }
        try await tests()
    }
}
