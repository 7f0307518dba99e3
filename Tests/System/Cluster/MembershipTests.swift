import Glibc
import Posix
import Testing
import Waiting

/// The documented exit code of a node that was removed from the cluster.
private let removedExitCode: Int32 = 4

private let transferCount = 20

extension ClusterTests {
    @Suite struct MembershipTests {
        /// Replaces every original node while writes are in flight. The cluster has five members at its largest.
        @Test func threeNodesGrowToFiveAndShrinkToThreeOthersUnderWriteLoad() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let target = "/v1/backends/random/\(cluster.backends[2].address)?confirm=true"
            let writes = try WriteProbe(cluster.nodes.map(\.admin), target: target)
            try #require(writes.waitForSuccesses(10), "\(cluster.logs())")

            for id in 4...5 { try cluster.join(id) }
            #expect(cluster.memberIDs() == [1, 2, 3, 4, 5])
            for id in 1...2 { try cluster.remove(id, writes) }
            try cluster.join(6)
            try cluster.remove(3, writes)
            writes.setTargets(cluster.running.map(\.admin))
            try #require(writes.waitForSuccesses(10), "\(cluster.logs())")
            let outcome = writes.stop()
            #expect(outcome.failures.isEmpty, "\(outcome.failures)\n\(cluster.logs())")
            print("\(outcome.succeeded) writes succeeded, \(outcome.retryable) were to be repeated")

            #expect(cluster.memberIDs() == [4, 5, 6])
            try cluster.waitUntilCaughtUp()
            #expect(eventually { (try? cluster.run(["status"]))?.status == 0 ? true : nil } == true)
            cluster.kill(try cluster.leader())
            try cluster.waitUntilServing()
        }

        @Test func apiRefusesToRemoveANeededVoterWithoutForce() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            cluster.kill(3)
            let admin = cluster.nodes[0].admin
            let isNoticed = eventually {
                (try? BlockingClient.get(admin, "/v1/members"))?.body.contains("unreachable") == true ? true : nil
            }
            try #require(isNoticed == true)
            for (query, expected) in [
                ("", 409), ("?confirm=true", 409), ("?force=yes", 400), ("?force=true&confirm=true", 202),
            ] {
                let status = try eventually { () throws -> Int? in
                    var client = try BlockingClient(admin)
                    let status = Int(try client.request("DELETE", "/v1/members/2" + query).status)
                    return status < 500 ? status : nil
                }
                #expect(status == expected)
            }
        }

        @Test func removedNodeExitsAndCannotRejoin() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let leader = try cluster.leader()
            #expect(try cluster.runWithRetries(["members", "remove", "gw\(leader)"]).status == 0)
            for _ in 1...2 {
                let termination = try #require(cluster.waitForExit(of: leader), "\(cluster.logs())")
                #expect(termination == .exited(status: removedExitCode))
                #expect(cluster.log(of: leader).split(separator: "\n").last?.contains("was removed") == true)
                try cluster.start(leader)
            }
            _ = cluster.waitForExit(of: leader)
            try cluster.waitUntilCaughtUp()
            #expect(cluster.memberIDs() == (1...3).filter { $0 != leader })
            let (status, output) = try cluster.add(leader)
            #expect(status == 1 && output.contains("use a new id"), "\(output)")
        }

        @Test func aLearnerServesButDoesNotVoteUntilItIsPromoted() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            try cluster.join(4, ["--learner"])
            let learner = try #require(cluster.status()?.nodes.first { $0.id == 4 })
            #expect(learner.member == "learner" && learner.transition == nil)
            let served = eventually { (try? BlockingClient.get(cluster.nodes[3].proxy))?.status == 200 ? true : nil }
            #expect(served == true)
            #expect(try cluster.runWithRetries(["leader", "transfer", "--to", "gw4"]).output.contains("cannot lead"))
            #expect(try cluster.runWithRetries(["members", "promote", "gw4"]).status == 0)
            #expect(cluster.waitForMemberRole(of: 4, "voter"))
            let moved = try cluster.runWithRetries(["leader", "transfer", "--to", "gw4"])
            #expect(moved.status == 0, "\(moved.output)\n\(cluster.logs())")
            #expect(eventually { cluster.status()?.leader == 4 ? true : nil } == true)
        }

        @Test func aDrainWaitsUnlessItHasNoTime() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let name = "gw\(try cluster.leader())"
            func status(after arguments: [String]) throws -> String {
                let drain = try cluster.runWithRetries(["node", "drain", name] + arguments)
                #expect(drain.status == 0, "\(drain.output)")
                return try cluster.run(["status", "--format", "json"]).output.filter { !$0.isWhitespace }
            }
            let plain = try status(after: ["--timeout", "0s"])
            #expect(plain.contains(#""complete":true"#) && plain.contains(#""wait":false"#))
            #expect(try status(after: []).contains(#""wait":true"#))
            #expect(try status(after: ["--timeout", "0s"]).contains(#""wait":false"#))
        }

        @Test func drainedNodeTransfersLeadershipAndIsNotReelected() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let drained = try cluster.leader()
            let (status, output) = try cluster.runWithRetries(["node", "drain", "gw\(drained)"])
            #expect(status == 0 && output.contains("is drained"), "\(output)\n\(cluster.logs())")
            let next = try #require(eventually { cluster.status()?.leader.flatMap { $0 == drained ? nil : $0 } })
            #expect(try cluster.run(["leader", "transfer", "--to", "gw\(drained)"]).output.contains("is drained"))

            // The drained state survives a restart.
            cluster.kill(drained, signal: SIGTERM)
            try cluster.start(drained)
            try cluster.waitUntilCaughtUp()
            let row = cluster.status(of: drained)?.nodes.first { $0.id == drained }
            #expect(row?.drained == true)
            let admin = cluster.nodes[drained - 1].admin
            let isUnready = eventually { (try? BlockingClient.get(admin, "/readyz"))?.status == 503 ? true : nil }
            #expect(isUnready == true)
            let metrics = try BlockingClient.get(admin, "/metrics").body
            #expect(metrics.contains("\ngwnode_drained 1\n"))

            // When the leader dies, the remaining node that is not drained must win the election.
            cluster.kill(next)
            let third = try #require([1, 2, 3].first { $0 != drained && $0 != next })
            let nextLeader = eventually { cluster.status(of: third)?.leader.flatMap { $0 == next ? nil : $0 } }
            #expect(nextLeader == third, "\(cluster.logs())")
            try cluster.start(next)
            try cluster.waitUntilCaughtUp()
            #expect(try cluster.runWithRetries(["node", "undrain", "gw\(drained)"]).status == 0)
            let moved = try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(drained)"])
            #expect(moved.status == 0, "\(moved.output)")
        }

        @Test func transfersLeadershipRepeatedlyUnderLoad() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let load = try LoadProbe(cluster.virtualAddress)
            try #require(load.waitForSuccesses(20))
            for round in 1...transferCount {
                let leader = try cluster.leader()
                let nextLeader = leader % 3 + 1
                let (status, output) = try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(nextLeader)"])
                try #require(status == 0, "round \(round): \(output)\n\(cluster.logs())")
                try #require(load.waitForSuccesses(20))
                #expect(eventually { cluster.status()?.leader == nextLeader ? true : nil } == true)
            }
            let outcome = load.stop()
            print("leadership moved \(transferCount) times: longest outage \(outcome.longestGap.milliseconds) ms")
        }
    }
}

extension TestCluster {
    func memberIDs() -> [Int] { status()?.nodes.map(\.id) ?? [] }

    func add(_ id: Int, _ options: [String] = []) throws -> (status: Int32, output: String) {
        let node = nodes[id - 1]
        let addresses = ["--raft", "\(node.raft)", "--admin", "\(node.admin)"]
        return try runWithRetries(["members", "add", "--id", "\(id)", "--name", "gw\(id)"] + addresses + options)
    }

    /// Adds node `id` to the running cluster, starts it, and waits until it is a voter or, with `--learner`, a learner.
    func join(_ id: Int, _ options: [String] = []) throws {
        let existingIDs = running.map(\.id)
        if nodes.count < id { try prepareNode(id) }
        let (status, output) = try add(id, options)
        try #require(status == 0, "\(output)\n\(logs())")
        try writeNodeFile(id, peers: existingIDs + [id], join: true)
        try start(id)
        let role = options.contains("--learner") ? "learner" : "voter"
        try #require(waitForMemberRole(of: id, role), "node \(id) becomes a \(role)\n\(logs())")
        try waitUntilCaughtUp()
    }

    func waitForMemberRole(of id: Int, _ role: String) -> Bool {
        let hasRole = eventually { () -> Bool? in
            guard let node = status()?.nodes.first(where: { $0.id == id }), node.alive else { return nil }
            return node.member == role && node.transition == nil ? true : nil
        }
        return hasRole == true
    }

    /// Removes node `id` and waits until its process exits on its own.
    func remove(_ id: Int, _ writes: WriteProbe) throws {
        writes.setTargets(running.filter { $0.id != id }.map(\.admin))
        let (status, output) = try runWithRetries(["members", "remove", "gw\(id)"])
        try #require(status == 0, "\(output)\n\(logs())")
        try #require(waitForExit(of: id) == .exited(status: removedExitCode), "\(logs())")
    }
}
