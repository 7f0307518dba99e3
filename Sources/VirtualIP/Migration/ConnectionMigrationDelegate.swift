import Posix
import Raft

/// The services that connection migration needs from its node. The methods may be called on any thread.
package protocol ConnectionMigrationDelegate: Sendable {
    /// The current view of the cluster, or nil before the first iteration of the consensus loop.
    var view: AddressView? { get }

    var keyring: SessionKeyring { get }

    /// Returns the public key of another node's `SessionKeyring`, or nil if it has none.
    func publicKey(of node: NodeID) -> [UInt8]?

    /// Drops a message that `containsKeys` rather than sending it without TLS.
    func send(_ message: ConnectionMigrationMessage, to nodes: [NodeID])

    /// Hands client connections from another node or process to the worker threads, which continue to serve them.
    func adopt(_ connections: [MigratedConnection])

    func adopt(tunnels: [MigratedTunnel])

    /// Makes the workers drop their connections to `addresses` without sending a FIN or RST, because another node now
    /// holds those virtual addresses.
    func abandon(_ addresses: Set<IPAddress>)

    /// Reports why `OutgoingTCPResetFilter` cannot be repaired, or nil once it works again.
    func reportResetFilter(failure: SystemError?)
}

extension ConnectionMigrationDelegate {
    /// Tells all peers of connections that this node has dropped silently. The holder of their addresses resets those
    /// that it does not continue.
    func reportAbandoned(_ flows: [ConnectionRebuildRecord.Flow]) {
        for records in ConnectionRebuildRecordBatch.batches(of: flows) {
            send(.abandoned(records.encoded()), to: view?.connectedPeers ?? [])
        }
    }
}
