import Glibc
import Posix
import Raft
import State
import Testing

extension ClusterTests {
    /// Tests log entries that a newer version wrote or that the disk corrupted. A node that skipped one would diverge
    /// from the others.
    @Suite struct UnreadableEntryTests {
        @Test func unreadableEntryStopsOnlyItsNode() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let leader = try cluster.leader()
            let other = leader % 3 + 1
            cluster.kill(other)
            #expect(try cluster.runWithRetries(["keys", "put", "flags/first", "on"]).status == 0)
            try append([[255, 1, 2, 3]], to: other, of: cluster)

            try cluster.start(other)
            #expect(cluster.waitForExit(of: other) == .exited(status: 1))
            let log = cluster.log(of: other)
            #expect(log.contains("cannot read") && log.contains("start the newest version"), "\(log)")
            #expect(try cluster.runWithRetries(["keys", "put", "flags/second", "on"]).status == 0)
            try cluster.waitUntilServing()
        }

        /// Releases before 0.2.0 could commit an entry that exceeds the limits of its format, and then exited at every
        /// start.
        @Test func entryOverFormatLimitIsSkippedWithoutLosingOthers() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            try #require(try cluster.runWithRetries(["keys", "put", "before", "one"]).status == 0)
            cluster.kill(1)
            let key = BackendRegistrationKey(upstream: String(repeating: "u", count: 257), id: "a")
            let after = KeyValueChange(
                key: KeyValueKey("after")!, value: Array("two".utf8), condition: .any, at: .now())
            let changes: [ReplicatedState.Change] = [
                .cluster(.deregister(BackendRegistrationRemoval(key: key, at: .now()))), .key(after),
            ]
            try append(changes.map { $0.encoded() }, to: 1, of: cluster)

            try cluster.start(1)
            try cluster.waitUntilServing()
            #expect(try cluster.runWithRetries(["keys", "get", "before"]).output.hasPrefix("one"))
            #expect(try cluster.runWithRetries(["keys", "get", "after"]).output.hasPrefix("two"))
            #expect(cluster.log(of: 1).contains("has no effect on any node: upstream name of more than 256 bytes"))
        }

        /// Appends commands to the log of a stopped node. The entries get the term of the last entry, so that the
        /// leader treats them as its own.
        private func append(_ commands: [[UInt8]], to node: Int, of cluster: TestCluster) throws {
            var recovered = NodeStorage<PosixFileSystem>.Recovered()
            var storage = try cluster.storage(of: node, into: &recovered)
            let last = try #require(recovered.entries.last)
            let entries = zip(UInt64(1)..., commands).map { number, command in
                LogEntry(
                    term: last.term, index: LogIndex(last.index.number + number),
                    payload: .command(ProposalID(node: NodeID(1), boot: 1, sequence: number), command))
            }
            try storage.persist([RaftDiskWrite(id: .init(1), hardState: nil, snapshot: nil, entries: entries)])
        }
    }
}
