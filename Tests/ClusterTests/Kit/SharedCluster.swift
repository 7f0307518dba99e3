import Testing

/// One cluster for the tests of a serialized suite that only send commands and requests. They must not rely on its revision.
struct SharedCluster: SuiteTrait, TestScoping {
    nonisolated(unsafe) private static var running: TestCluster?

    /// Returns when all nodes have applied what earlier tests did.
    static func get() throws -> TestCluster {
        let cluster = try running ?? TestCluster()
        running = cluster
        try cluster.waitUntilLevel()
        return cluster
    }

    func provideScope(
        for test: Test, testCase: Test.Case?, performing tests: @Sendable () async throws -> Void
    ) async throws {
        defer { Self.running = nil }
        try await tests()
    }
}
