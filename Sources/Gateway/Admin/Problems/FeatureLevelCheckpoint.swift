import Posix
import Raft

/// A node's statement that the cluster's feature level was `level` once the Raft log was applied through `index`. Other
/// nodes use it to detect that they have skipped log entries.
///
/// The first gwnode release skips entries that it cannot read and then writes snapshots without them. An upgrade does
/// not repair such a state, and only a comparison with other nodes reveals it.
package struct FeatureLevelCheckpoint: Equatable, Sendable {
    package var level: UInt8
    package var index: LogIndex

    package init(level: FeatureLevel, index: LogIndex) {
        self.level = level.rawValue
        self.index = index
    }

    /// Returns whether a node with the given feature level and applied index must have skipped the log entry that
    /// raised the level.
    package func isMissed(byLevel localLevel: FeatureLevel, applied: LogIndex) -> Bool {
        applied >= index && localLevel.rawValue < level
    }
}

extension FeatureLevelCheckpoint: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        level = try reader.read()
        index = LogIndex(try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(level)
        writer.write(index.number)
    }
}
