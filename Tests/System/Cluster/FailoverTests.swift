import Glibc
import Model
import Nodes
import Posix
import Testing
import Waiting

extension Tag {
    /// Marks tests that start real processes.
    @Tag static var processes: Self
}

/// The number of times that each kill is repeated. `make test` uses the default, which is the number that the project
/// promises.
private let rounds = Int(getenv("GWNODE_ROUNDS").map { String(cString: $0) } ?? "30") ?? 30

extension ClusterTests {
    @Suite struct FailoverTests {
        /// Losing one node of three must cause only a brief outage.
        @Test func anotherNodeServesTheVirtualAddressAfterTheLeaderIsKilled() throws {
            let cluster = try TestCluster(timing: .lan)
            var gaps: [Double] = []
            for round in 1...rounds {
                try cluster.waitUntilCaughtUp()
                // With this timing, a busy machine can start an election at any time, which leaves the outcome of a
                // change unknown.
                let isApplied = eventually { () -> Bool? in
                    (try? cluster.applyGatewayFile(comment: "round \(round)"))?.status == 0 ? true : nil
                }
                try #require(isApplied == true, "round \(round)\n\(cluster.logs())")
                let before = try cluster.confirmedStatus()
                let leader = try cluster.leader()

                let load = try LoadProbe(cluster.virtualAddress)
                try #require(load.waitForSuccesses(20))
                cluster.killWithoutWaiting(leader)
                try #require(load.waitForSuccesses(20), "somebody serves again\n\(cluster.logs())")
                let outcome = load.stop()
                gaps.append(outcome.longestGap.milliseconds)

                cluster.kill(leader)
                let after = try cluster.confirmedStatus()
                #expect(
                    after.leader != leader && after.term > before.term,
                    "round \(round): another node leads in a later term\n\(cluster.logs())")
                #expect(after.revision == before.revision, "the committed configuration is there")
                let healthy = after.upstreams.allSatisfy { $0.backends.allSatisfy(\.healthy) }
                #expect(healthy, "health is intact: \(after.upstreams)")

                try cluster.start(leader)
                try cluster.waitUntilCaughtUp()
                let result = try cluster.runWithRetries(["config", "show"])
                #expect(result.status == 0 && result.output.contains("// round \(round)"))
            }
            gaps.sort()
            print("leader killed \(rounds) times: outage median \(gaps[rounds / 2]) ms, maximum \(gaps[rounds - 1]) ms")
        }

        @Test func killedFollowerFailsNoRequest() throws {
            let cluster = try TestCluster(timing: .wan)
            for round in 1...rounds {
                try cluster.waitUntilCaughtUp()
                let leader = try cluster.leader()
                let follower = (1...3).filter { $0 != leader }[round % 2]
                let load = try LoadProbe(cluster.virtualAddress)
                try #require(load.waitForSuccesses(20))
                cluster.kill(follower)
                try #require(load.waitForSuccesses(50))
                try cluster.start(follower)
                try cluster.waitUntilCaughtUp()
                let outcome = load.stop()
                #expect(outcome.failures.isEmpty, "round \(round): \(outcome.failures)\n\(cluster.logs())")
                #expect(try cluster.leader() == leader, "a follower's death elects nobody")
            }
        }

        @Test func nodeStartsWhileKilledProcessIsStillExiting() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            for _ in 1...10 {
                let killed = cluster.nodes[0].process
                cluster.killWithoutWaiting(1)
                try cluster.start(1)
                killed?.wait()
                try cluster.waitUntilServing()
            }
        }

        @Test func quorumLossWithdrawsVirtualAddressButNodesKeepServing() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let leader = try cluster.leader()
            let others = (1...3).filter { $0 != leader }
            others.forEach { cluster.kill($0) }

            let withdrawn = eventually { () -> Bool? in
                (try? BlockingClient.get(cluster.virtualAddress, timeoutMilliseconds: 200)) == nil ? true : nil
            }
            #expect(withdrawn == true, "nobody answers on the virtual address")
            let direct = try BlockingClient.get(cluster.nodes[leader - 1].proxy)
            #expect(direct.status == 200, "the node's own address is served")
            let alone = eventually { () -> StatusView? in
                guard let status = cluster.status(of: leader), !status.quorum, status.leader == nil else { return nil }
                guard status.virtualAddresses[0].holder == nil else { return nil }
                return status.nodes.filter(\.alive).map(\.id) == [leader] ? status : nil
            }
            #expect(alone != nil, "the last node says that it is alone\n\(cluster.logs())")
            #expect(try cluster.run(["status"]).status == 2)

            try cluster.start(others[0])
            try cluster.waitUntilServing()
            let degraded = eventually { (try? cluster.run(["status"]))?.status == 1 ? true : nil }
            #expect(degraded == true, "one node is still missing")
            try cluster.start(others[1])
            try cluster.waitUntilCaughtUp()
            #expect(eventually { (try? cluster.run(["status"]))?.status == 0 ? true : nil } == true)
        }

        @Test func committedConfigurationSurvivesKillingAllNodes() throws {
            let cluster = try TestCluster()
            let (applyStatus, output) = try cluster.applyGatewayFile(comment: "kept over a blackout")
            try #require(applyStatus == 0, "\(output)")
            let revision = try cluster.confirmedStatus().revision
            (1...3).forEach { cluster.killWithoutWaiting($0) }
            (1...3).forEach { cluster.kill($0) }
            for id in 1...3 { try cluster.start(id) }
            try cluster.waitUntilServing()
            try cluster.waitUntilCaughtUp()
            for id in 1...3 { #expect(cluster.status(of: id)?.revision == revision) }
            #expect(try cluster.runWithRetries(["config", "show"]).output.contains("// kept over a blackout"))
        }
    }
}

/// The cluster tests run serially, because each uses the whole machine.
@Suite(.serialized, .tags(.processes))
struct ClusterTests {}
