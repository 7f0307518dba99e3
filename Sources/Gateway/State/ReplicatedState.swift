import Posix
import Raft
import VirtualIPModel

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

    // MARK: Starting a new cluster from this state, for example from a backup

    /// Prepares the state for a restore with `voters` as the founding members. All other members are dropped and may
    /// rejoin under their old IDs, unless they had been removed. No node leads or holds an address afterwards. The same
    /// voters always produce the same state.
    package mutating func resetForRestore(with voters: [NodeID]) {
        let absent = Set(cluster.members.keys).union(cluster.desiredRoles.keys).subtracting(voters).sorted()
        for node in voters { cluster.desiredRoles[node] = nil }
        for node in absent {
            cluster.members[node] = nil
            if cluster.desiredRoles[node] != .removed { cluster.desiredRoles[node] = nil }
        }
        _ = cluster.removeHealthReports(of: absent, at: cluster.journal.entries.last?.at ?? .now())
        cluster.drained = []
        cluster.drainedWithoutTimeout = []
        // The nodes' keys are not in a backup, and its join tokens may have been revoked since.
        cluster.trust = ClusterTrust()
        // No backup has a first key that was not yet active, so the new CA would wait for it forever.
        if cluster.encryptionKeyID == nil { cluster.secrets.nextKeyID = nil }
        cluster.leader = nil
        cluster.virtualAddressHolder = nil
        cluster.loans.clear()
        // Raft terms restart from zero in the restored cluster, so reset the term that fences certificate changes.
        cluster.certificates.term = .zero
    }

    /// Keeps a member whose removal is still queued. No command does that, because other nodes take a removal as final.
    package mutating func cancelRemoval(of node: NodeID) { cluster.desiredRoles[node] = .voter }

    /// Returns the commands that shrink the cluster so that `node` is its only desired member, given the current Raft
    /// `membership`.
    package func commands(leaving node: NodeID, of membership: Membership, at time: WallTime) -> [ClusterStateCommand] {
        let desiredMembers = cluster.desiredRoles.filter { $0.value != .removed }.keys
        let others = Set(membership.allMembers).union(desiredMembers).union(cluster.members.keys).subtracting([node])
        func request(_ request: MemberChangeCommand.Request) -> ClusterStateCommand {
            .changeMember(MemberChangeCommand(request, author: "force-new-cluster", at: time))
        }
        let promotion = cluster.desiredRoles[node] == .learner ? [request(.promote(node))] : []
        return promotion + others.sorted().map { request(.remove($0)) }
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
