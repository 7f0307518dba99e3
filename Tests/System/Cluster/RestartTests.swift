import FoundationEssentials
import Glibc
import Testing
import Waiting

extension ClusterTests {
    /// Tests that a restarted node never serves older state than it did before, with or without a quorum.
    @Suite struct RestartTests {
        /// A data directory that was last used by an earlier release has no commit index.
        @Test(arguments: [true, false]) func aRevokedKeyStaysRevokedWithoutAQuorum(hasCommitIndex: Bool) throws {
            let cluster = try TestCluster()
            func run(_ arguments: String...) throws -> String {
                let (status, output) = try cluster.runWithRetries(arguments)
                try #require(status == 0, "\(output)")
                return output
            }
            func status(with key: String) -> Int? {
                var client = try? BlockingClient(cluster.nodes[0].proxy)
                return (try? client?.request("GET", "/private", fields: ["apikey": key]))?.status
            }
            let route = "routes: [{ path: \"/private\", respond: { body: \"ok\" }, auth: [\"key\"] }, "
            try cluster.applyAndWait(cluster.gatewayFile().replacing("routes: [", with: route))
            _ = try run("consumers", "add", "mobile")
            let keys = try (0..<2).map { _ in
                String(try #require(run("consumers", "key", "mobile").split(separator: "\n").last))
            }
            try #require(becomesTrue { status(with: keys[0]) == 200 })
            _ = try run("consumers", "key", "mobile", "--revoke", String(keys[0].prefix(9)))
            try #require(becomesTrue { status(with: keys[0]) == 401 })

            for id in 1...3 { cluster.kill(id) }
            if !hasCommitIndex { try #require(unlink("\(cluster.directory)/data/gw1/wal/commit.tmp") == 0) }
            try cluster.start(1)
            #expect(eventually { status(with: keys[0]) } == 401, "the very first response\n\(cluster.logs())")
            #expect(status(with: keys[1]) == 200)
            let nodeStatus = try #require(cluster.status(of: 1))
            #expect(nodeStatus.revision == 2 && nodeStatus.nodes[0].appliedIndex ?? 0 > 5)
            #expect(try BlockingClient.get(cluster.nodes[0].admin, "/v1/consumers?stale").body.contains("mobile"))
        }

        @Test func staleBackupAfterRestartIncludesAllLogEntries() throws {
            let cluster = try TestCluster()
            try #require(try cluster.runWithRetries(["keys", "put", "color", "red"]).status == 0)
            try cluster.waitUntilCaughtUp()
            let survivor = try cluster.leader()
            for id in 1...3 { cluster.kill(id) }
            try cluster.start(survivor)
            try #require(becomesTrue { cluster.status(of: survivor) != nil })
            let saved = try cluster.run(
                ["snapshot", "save", "--stale", "\(cluster.directory)/backup"], via: [survivor])
            #expect(saved.status == 0 && saved.output.contains("configuration 1 and 1 key"), "\(saved.output)")
        }
    }
}
