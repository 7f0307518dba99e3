import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests witnesses: nodes with the provider `none` in a cluster that has a virtual address.
    @Suite struct WitnessTests {
        private func restart(_ id: Int, asWitnessOf cluster: TestCluster) throws {
            cluster.kill(id, signal: SIGTERM)
            try cluster.writeNodeFile(id, peers: [1, 2, 3], virtualAddress: "{ provider: \"none\" }")
            try cluster.start(id)
        }

        private func waitForHealthyStatus(of cluster: TestCluster, containing text: String) throws {
            for node in cluster.nodes {
                let isShown = try becomesTrue {
                    let (status, output) = try cluster.run(["status"], via: [node.id])
                    return status == 0 && output.contains(text)
                }
                try #require(isShown, "gw\(node.id) shows \(text)\n\(cluster.logs())")
            }
        }

        @Test func aWitnessNeverKeepsLeadership() throws {
            let cluster = try TestCluster()
            try restart(1, asWitnessOf: cluster)
            try waitForHealthyStatus(of: cluster, containing: "voter, witness")
            let logStart = cluster.log(of: 1).count
            let (status, output) = try cluster.run(["leader", "transfer", "--to", "gw1"])
            #expect(status != 0 && output.contains("gw1 is a witness"), "\(output)")

            // The other gateway misses a change, so only the witness can win the next election.
            let leader = try cluster.leader()
            let other = 5 - leader
            cluster.kill(other)
            try #require(try cluster.runWithRetries(["keys", "put", "color", "red"]).status == 0)
            cluster.kill(leader)
            try cluster.start(other)
            try cluster.waitUntilServing()
            #expect(try cluster.leader() == other)
            let log = cluster.log(of: 1).dropFirst(logStart)
            #expect(log.contains("cannot hold virtual addresses; asking node \(other) to lead"), "\(log)")
            #expect(!log.contains("claimed"), "\(log)")

            let drained = try cluster.run(["node", "drain", "--yes", "gw\(other)"])
            #expect(drained.output.contains("leads until another healthy voter can take over"), "\(drained.output)")
        }

        @Test func aDeclaredWitnessServesNoClients() throws {
            let cluster = try TestCluster()
            cluster.kill(1, signal: SIGTERM)
            let path = "\(cluster.directory)/gw1.json5"
            let lines = String(decoding: try readFile(path, limit: 65536), as: UTF8.self).split(separator: "\n")
            let witness = lines.filter { !$0.contains("listen:") }.map {
                $0.contains("virtualAddress:") ? "witness: true," : String($0)
            }
            try replaceFile(path, with: Array(witness.joined(separator: "\n").utf8))
            let logStart = cluster.log(of: 1).count
            try cluster.start(1)
            try waitForHealthyStatus(of: cluster, containing: "voter, witness")
            let log = cluster.log(of: 1).dropFirst(logStart)
            #expect(!log.contains("serving clients on"), "\(log)")

            cluster.kill(try cluster.leader())
            try #require(try cluster.runWithRetries(["keys", "put", "color", "red"]).status == 0)
            try cluster.waitUntilServing()
        }

        @Test func aClusterWithoutProvidersKeepsItsLeader() throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { try restart(node.id, asWitnessOf: cluster) }
            try waitForHealthyStatus(of: cluster, containing: "is not held by any node: all nodes")
            let logStarts = cluster.nodes.map { cluster.log(of: $0.id).count }
            for target in [1, 2] {
                let (status, output) = try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(target)"])
                #expect(status == 0, "\(output)")
                try cluster.waitUntilAllWorkersRespond("/") { $0.status == 200 }
            }
            for (node, start) in zip(cluster.nodes, logStarts) {
                let log = cluster.log(of: node.id).dropFirst(start)
                #expect(!log.contains("cannot hold virtual addresses") && !log.contains("claimed"), "\(log)")
            }
        }
    }
}
