import Glibc
import Model
import Posix
import Raft
import State
import Testing

/// Reads the data directories and backups that releases have written. `Tests/Corpus/released/README.md` describes them.
@Suite struct StoredDataTests {
    private static let dataSets = ((try? PosixFileSystem().names(in: ReleasedFiles.corpus)) ?? []).sorted()
        .filter { access(ReleasedFiles.path("cluster.snapshot", of: $0), F_OK) == 0 }

    private func backup(at path: String) throws -> SnapshotArchive {
        try SnapshotArchive(decoding: try readFile(path, limit: SnapshotArchive.maxFileBytes))
    }

    @Test func theDataSetsCoverEveryReleasedLevel() throws {
        let levels = try Self.dataSets.map { name in
            try backup(at: ReleasedFiles.path("cluster.snapshot", of: name)).replicatedState().cluster.level.rawValue
        }
        #expect(Set(levels).isSuperset(of: 1...5))
    }

    @Test(arguments: dataSets) func theBackupDecodesWhole(dataSet: String) throws {
        let archive = try backup(at: ReleasedFiles.path("cluster.snapshot", of: dataSet))
        let state = try archive.replicatedState()
        #expect(state.encoded() == archive.state)
        #expect(state.cluster.revision == archive.revision && state.keys.records.count == archive.keyCount)
        let shown = try readFile(ReleasedFiles.path("config-shown.json5", of: dataSet), limit: 1 << 20)
        #expect(state.cluster.configuration.map { Array($0.source.utf8) } == shown)
    }

    /// Nodes of two versions apply the same log during an upgrade, and would drift apart if their results differed.
    @Test(arguments: dataSets) func theLogLeadsToTheStateOfEachBackup(dataSet: String) throws {
        let directory = try ReleasedFiles.unpack("cluster.tar.xz", of: dataSet)
        defer { _ = try? ChildProcess("/bin/rm", ["-r", directory]).wait() }
        var stored = NodeStorage<PosixFileSystem>.Recovered()
        _ = try NodeStorage.open(
            "\(directory)/data/gw1", disk: PosixFileSystem(),
            owner: .init(cluster: "three-node", node: NodeID(1), newIncarnation: 1, created: "now"), into: &stored)
        try #require(stored.snapshot == nil, "the log must be complete")
        let earlier = (try? PosixFileSystem().names(in: "\(directory)/backups")) ?? []
        let paths = earlier.map { "\(directory)/backups/\($0)" } + [ReleasedFiles.path("cluster.snapshot", of: dataSet)]

        var machine = ReplicatedStateMachine()
        for archive in try paths.map(backup).sorted(by: { $0.index < $1.index }) {
            try machine.apply(stored.entries.filter { $0.index > machine.index && $0.index <= archive.index })
            // A failed comparison of the arrays themselves would print megabytes.
            let isSame = machine.state.encoded() == archive.state
            #expect(isSame, "the states differ at index \(archive.index), in revision \(archive.revision)")
        }
    }
}
