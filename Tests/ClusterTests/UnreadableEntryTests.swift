import Glibc
import Posix
import Raft
import Testing

extension ClusterTests {
    /// What a newer program wrote, or a disk has changed: skipped, it would leave this node with another state.
    @Suite struct UnreadableEntryTests {
        @Test func itStopsItsNodeWhileTheOthersGoOn() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilLevel()
            let leader = try cluster.leader()
            let other = leader % 3 + 1
            cluster.kill(other)
            #expect(try cluster.runUntilTaken(["keys", "put", "flags/first", "on"]).status == 0)
            try appendUnreadableEntry(to: other, of: cluster)

            try cluster.start(other)
            #expect(cluster.waitForEnd(of: other) == .exited(status: 1))
            let log = cluster.log(of: other)
            #expect(log.contains("cannot read") && log.contains("start the newest version"), "\(log)")
            #expect(try cluster.runUntilTaken(["keys", "put", "flags/second", "on"]).status == 0)
            try cluster.waitUntilServing()
        }

        /// In the place of the next one, whose term it has, so that the leader takes it for its own.
        private func appendUnreadableEntry(to node: Int, of cluster: TestCluster) throws {
            var recovered = NodeStorage<FileSystem>.Recovered()
            var storage = try cluster.storage(of: node, into: &recovered)
            let last = try #require(recovered.entries.last)
            let entry = Entry(
                term: last.term, index: last.index.next,
                payload: .command(ProposalID(node: NodeID(1), boot: 1, sequence: 1), [255, 1, 2, 3]))
            try storage.persist([WriteTicket(id: .init(1), hardState: nil, snapshot: nil, entries: [entry])])
        }
    }
}
