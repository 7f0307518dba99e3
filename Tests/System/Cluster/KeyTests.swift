import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct KeyTests {
        private func eventuallyRead(_ cluster: TestCluster, _ id: Int, _ key: String) -> String? {
            eventually {
                let response = try? BlockingClient.get(cluster.nodes[id - 1].admin, "/v1/keys/\(key)")
                return response?.status == 200 ? response?.body : nil
            }
        }

        @Test func lockKeyIsExclusiveReplicatedAndDurable() throws {
            let cluster = try TestCluster()
            let (firstStatus, firstOutput) = try cluster.runWithRetries([
                "keys", "put", "deploy/lock", "alice", "--if-absent",
            ])
            try #require(firstStatus == 0, "\(firstOutput)")
            let (secondStatus, secondOutput) = try cluster.runWithRetries([
                "keys", "put", "deploy/lock", "bob", "--if-absent",
            ])
            #expect(secondStatus == 1 && secondOutput.contains("exists, at revision 1"), "\(secondOutput)")
            for id in 1...3 { #expect(eventuallyRead(cluster, id, "deploy/lock") == "alice") }

            for id in 1...3 { cluster.kill(id) }
            for id in 1...3 { try cluster.start(id) }
            try cluster.waitUntilServing()
            for id in 1...3 { #expect(eventuallyRead(cluster, id, "deploy/lock") == "alice") }
            let listed = try cluster.runWithRetries(["keys", "list", "deploy/", "--format", "json"])
            #expect(listed.status == 0 && listed.output.contains("\"deploy/lock\""), "\(listed.output)")
            let wrongRevision = try cluster.runWithRetries(["keys", "delete", "deploy/lock", "--if-revision", "7"])
            #expect(wrongRevision.status == 1, "\(wrongRevision.output)")
            #expect(try cluster.runWithRetries(["keys", "delete", "deploy/lock", "--if-revision", "1"]).status == 0)
            #expect(try cluster.runWithRetries(["keys", "get", "deploy/lock"]).status == 1)
        }
    }
}
