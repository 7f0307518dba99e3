import Posix
import Raft

/// The complete state that Raft replicates: the cluster state and the key-value store.
package struct ReplicatedState: Equatable, Sendable {
    package var cluster = ClusterState()
    package var keys = KeyValueStore()

    package init() {}

    /// The decoded payload of one Raft log entry.
    package enum Change: Equatable, Sendable {
        case cluster(ClusterStateCommand)
        case key(KeyValueChange)
    }

    /// Applies one change deterministically, so that equal logs produce equal states. A refused change leaves the state
    /// untouched.
    package mutating func apply(_ change: Change) -> StateCommandOutcome {
        switch change {
        case .cluster(let command): cluster.apply(command)
        case .key(let change): keys.apply(change)
        }
    }
}

extension ReplicatedState {
    private static let formatVersion: UInt8 = 1
    static let maxBytes = RaftLimits().maxSnapshotBytes

    /// Encodes the state for a snapshot. Equal states produce identical bytes.
    ///
    /// The encoding has no checksum, because the snapshot file and the frames that carry it have their own.
    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.formatVersion)
        writer.write(bytes: cluster.encoded())
        writer.write(keys)
        return writer.bytes
    }

    /// Encodes the state and verifies that the result can be decoded again. All snapshots and backups are written
    /// through this method.
    package func checkedEncoding() throws(BinaryDecodingError) -> [UInt8] {
        let bytes = encoded()
        _ = try ReplicatedState(decoding: bytes)
        return bytes
    }

    /// Decodes the state from a snapshot. Arbitrary input either decodes or throws, and never traps.
    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.formatVersion)
        cluster = try ClusterState(decoding: try reader.readBytes("cluster state", limit: Self.maxBytes))
        keys = try reader.read()
        try reader.finish()
    }
}

extension ReplicatedState.Change {
    /// The byte that marks a Raft log entry as a key-value change. The kind bytes of `ClusterStateCommand` occupy the
    /// same position and are all lower.
    private static let keyKind: UInt8 = 128

    /// Encodes the change for the Raft log as format version, kind and payload.
    package func encoded() -> [UInt8] {
        switch self {
        case .cluster(let command): return command.encoded()
        case .key(let change):
            var writer = BinaryWriter(reserving: 256 + (change.value?.count ?? 0))
            writer.write(FeatureLevel.released.commandFormat)
            writer.write(Self.keyKind)
            writer.write(change)
            return writer.bytes
        }
    }

    /// Decodes a change. Arbitrary input either decodes or throws, and never traps.
    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        guard bytes.count > 1, bytes[1] == Self.keyKind else {
            self = .cluster(try ClusterStateCommand(decoding: bytes))
            return
        }
        var reader = BinaryReader(bytes)
        try reader.expectLevel(\.commandFormat)
        _ = try reader.read(UInt8.self)
        self = .key(try reader.read())
        try reader.finish()
    }
}
