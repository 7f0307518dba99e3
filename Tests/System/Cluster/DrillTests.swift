import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// `gwnode drill` on a cluster like the demo's.
    @Suite struct DrillTests {
        @Test(arguments: ["kill", "stop", "transfer"])
        func injectsFaultMeasuresAndRecovers(kind: String) throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let before = try #require(cluster.status())
            let drill = try cluster.run(["drill", "--kind", kind, "--count", "2"])
            #expect(drill.status == 0, "\(drill.output)\n\(cluster.logs())")
            #expect(drill.output.contains("2 rounds, "), "\(drill.output)")
            #expect(!drill.output.lowercased().contains("survive"), "\(drill.output)")
            let rounds = drill.output.split(separator: "\n").filter { $0.contains(" -> gw") }
            #expect(rounds.count == 2 && rounds.allSatisfy { $0.contains(" ms ") }, "\(drill.output)")
            // A node that has just restarted may not know the latest term yet.
            let hasTermAdvanced = eventually { (cluster.status()?.term ?? 0) >= before.term + 2 ? true : nil }
            #expect(hasTermAdvanced == true, "each round elects somebody\n\(cluster.logs())")
            let isRecovered = eventually { () -> Bool? in
                let nodes = cluster.status()?.nodes ?? []
                return nodes.count == 3 && nodes.allSatisfy(\.alive) ? true : nil
            }
            #expect(isRecovered == true, "\(cluster.logs())")
        }

        @Test func printsJSONAndProvesTheLeadersDeath() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let isProven = { (1...3).contains { cluster.log(of: $0).contains("has ended, and with it its lease") } }
            // On a slow machine, a leader can be killed before it has told the others of its lease.
            for _ in 1...10 where !isProven() {
                let drill = try cluster.run(["drill", "--kind", "kill", "--count", "1", "--format", "json"])
                try #require(drill.status == 0, "\(drill.output)\n\(cluster.logs())")
                #expect(drill.output.contains("\"firstAnswerMilliseconds\"") && !drill.output.contains("ROUND"))
            }
            #expect(isProven(), "\(cluster.logs())")
        }

        /// Ctrl-C in the middle of a round still undoes the fault.
        @Test func recoversWhenInterrupted() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let pids = try #require(cluster.status()).nodes.compactMap(\.pid)
            #expect(pids.count == 3)
            let drill = try cluster.spawn(["drill", "--kind", "stop", "--count", "1000"])
            try #require(eventually { pids.first(where: isStopped) } != nil, "the leader is stopped")
            drill.signal(SIGINT)
            #expect(drill.wait() == .exited(status: 1))
            #expect(eventually { pids.contains(where: isStopped) ? nil : true } == true, "it goes on")
            #expect(eventually { (try? cluster.run(["status"]))?.status == 0 ? true : nil } == true)
        }

        @Test func refusesFaultThatWouldLoseQuorum() throws {
            let cluster = try TestCluster(nodes: 1)
            let result = try cluster.run(["drill", "--kind", "kill"])
            #expect(
                result.status == 1 && result.output.contains("only 0 of 1 voters would remain, which is not a quorum"),
                "\(result.output)")
            #expect(eventually { (try? cluster.run(["status"]))?.status == 0 ? true : nil } == true)
        }

        @Test func refusesCutOnSingleMachine() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let result = try cluster.run(["drill", "--kind", "cut"])
            #expect(
                result.status == 1 && result.output.contains("cut needs nodes on different machines"),
                "\(result.output)")
        }

        private func isStopped(_ pid: Int) -> Bool {
            let text = (try? readFile("/proc/\(pid)/stat", limit: 4096)).map { String(decoding: $0, as: UTF8.self) }
            return text?.contains(") T ") ?? false
        }
    }
}
