import Posix
import TLS

package struct RaftNodeOptions: Sendable {
    /// The cluster's name, at most `PeerHandshakeHello.maxClusterNameBytes` long. Nodes with a different cluster name are
    /// refused.
    package var cluster: String
    package var id: NodeID
    /// The address on which to listen for peers. Port 0 selects a free port.
    package var listen: SocketAddress
    /// The absolute path of the data directory, which is created if it does not exist.
    package var dataDirectory: String
    /// The members with which the cluster was founded. The value must be identical on all founding nodes.
    package var initialMembership: Membership
    package var peers: [PeerAddress]
    /// The node's certificate files. If set, peer connections use TLS, and peers need a certificate from the same CA.
    package var certificate: NodeCertificateFiles?
    package var policy = PeerPolicy()
    /// The function that resolves the host names of peers.
    package var lookUp = HostResolver.shared
    package var timing = RaftTiming.lan
    /// See `RaftSettings.previousLeaseWaitTime`.
    package var previousLeaseWaitTime = Nanoseconds.zero
    package var adaptsLease: Bool = true
    /// The `RaftCoreStatus.standing` of the previous process.
    package var standing: DataStanding.Record = DataStanding.Record()
    package var limits = RaftLimits()
    package var snapshot = SnapshotPolicy()
    /// The state inherited from the process that this one replaces, or nil for a normal start.
    package var inherited: InheritedRaftState?

    package init(
        cluster: String, id: NodeID, listen: SocketAddress, dataDirectory: String, initialMembership: Membership,
        peers: [PeerAddress]
    ) {
        self.cluster = cluster
        self.id = id
        self.listen = listen
        self.dataDirectory = dataDirectory
        self.initialMembership = initialMembership
        self.peers = peers
    }
}

/// The Raft state and file descriptors that an old process passes to its replacement in an in-place upgrade. The
/// receiver owns the descriptors.
package struct InheritedRaftState: Sendable {
    /// The descriptor that holds the lock on the data directory.
    package var lock: Int32
    /// The listening socket for peer connections.
    package var listener: Int32
    package var resumeState: RaftResumeState?

    package init(lock: Int32, listener: Int32, resumeState: RaftResumeState?) {
        self.lock = lock
        self.listener = listener
        self.resumeState = resumeState
    }
}

/// The thresholds at which a node takes a snapshot so that it can compact its log.
package struct SnapshotPolicy: Sendable {
    /// The number of applied entries that triggers a snapshot.
    package var entries: UInt64 = 10_000
    /// The total size of applied commands that triggers a snapshot.
    package var commandBytes: UInt64 = 16 << 20
    package init() {}
}

package struct PeerAddress: Equatable, Sendable {
    package var id: NodeID
    /// The address as `IPv4:port`, `[IPv6]:port` or `name:port`. A name is resolved again when the peer is dialed.
    package var address: String
    /// The addresses that an earlier process knew for the name.
    package var lastKnown: [SocketAddress] = []

    package init(id: NodeID, address: String) {
        self.id = id
        self.address = address
    }
}
