import Admin
import Posix
import Raft
import State
import Testing
import Waiting

extension ClusterTests {
    /// No request to the admin API, whatever its values, gets anything into the log or a snapshot that a node cannot read.
    @Suite struct AdminLimitTests {
        @Test func everyOperationIsAppliedOrRefusedAndEveryNodeRestartsFromItsSnapshot() throws {
            let cluster = try TestCluster(backends: 1)
            var generator = RequestGenerator(seed: 1, cluster: cluster)
            var statuses: [Int: Int] = [:]
            for operation in AdminOperation.allCases {
                let leader = try cluster.leader()
                for request in generator.requests(for: operation) {
                    for node in [leader, leader % 3 + 1] {
                        let response = try send(request, to: node, of: cluster)
                        statuses[response.status, default: 0] += 1
                        #expect(
                            response.status < 500,
                            "\(operation) \(request.path.prefix(80)) \(request.body.prefix(80)): \(response.body)")
                    }
                }
            }
            #expect(statuses[200, default: 0] > 200 && statuses[400, default: 0] > 200, "\(statuses)")

            try forceSnapshots(in: cluster)
            let before = try BlockingClient.get(cluster.nodes[0].admin, "/v1/consumers").body
            for id in 1...3 { cluster.kill(id) }
            for id in 1...3 {
                var recovered = NodeStorage<PosixFileSystem>.Recovered()
                _ = try cluster.storage(of: id, into: &recovered)
                #expect(recovered.snapshot != nil)
                try cluster.start(id)
            }
            try cluster.waitUntilServing()
            try cluster.waitUntilCaughtUp()
            for node in cluster.nodes {
                #expect(try BlockingClient.get(node.admin, "/v1/consumers?stale").body == before)
                #expect(!cluster.log(of: node.id).contains("has no effect on any node"))
            }
        }

        /// Sends the request, and retries while it fails with 503 or 504 because of an election.
        private func send(
            _ request: RequestGenerator.Request, to node: Int, of cluster: TestCluster
        ) throws -> BlockingClient.Response {
            var last: BlockingClient.Response?
            _ = try eventually { () -> Bool? in
                var client = try BlockingClient(cluster.nodes[node - 1].admin)
                last = try client.request(request.method, request.path, fields: request.fields, body: request.body)
                return last?.status == 503 || last?.status == 504 ? nil : true
            }
            return try #require(last)
        }

        /// Writes enough data to make every node save a snapshot.
        private func forceSnapshots(in cluster: TestCluster) throws {
            let value = String(repeating: "x", count: KeyValueStore.Limit.valueBytes)
            let leader = try cluster.leader()
            for _ in 0...Int(SnapshotPolicy().commandBytes) / value.utf8.count {
                _ = try send(.init(method: "PUT", path: "/v1/keys/filler", body: value), to: leader, of: cluster)
            }
            let areSaved = try becomesTrue(every: 20) {
                try (1...3).allSatisfy { id in
                    try PosixFileSystem().names(in: "\(cluster.directory)/data/gw\(id)/snapshots")
                        .contains { $0.hasSuffix(".snapshot") }
                }
            }
            try #require(areSaved, "\(cluster.logs())")
        }
    }
}
