import Posix
import VirtualIPConnections

/// A message that another thread posts to a worker's mailbox.
enum WorkerCommand: Sendable {
    /// Routes new requests with this routing table.
    case publish(RoutingTable)
    case closeTunnelsOfLostBackends
    case sweepAdmissions
    /// Starts accepting on a listening socket. The worker takes ownership of the descriptor.
    case addListener(ListenerID, descriptor: Int32, ListenerSettings)
    /// Applies new settings to the connections that a listener accepts from now on.
    case setSettings(ListenerID, ListenerSettings)
    /// Applies the rules for client certificates of all listeners to the open connections.
    case setListeners([ListenerSettings])
    /// Closes the listening socket. Connections in its accept queue are reset.
    case removeListener(ListenerID)
    /// Accepts the connections that are already queued, and then closes the listening socket.
    case finishListener(ListenerID)
    /// Admits the connections in the worker's `ConnectionInbox`.
    case admitConnections
    /// Wakes a request of this worker that is queued at an upstream.
    case wakeQueued(UpstreamRequestQueue.Waiter, SharedUpstreamState)
    /// Resumes a suspended request of this worker with the result that it was waiting for, such as a password check or
    /// a rate limit decision.
    case resume(SuspendedRequestHandle, RequestResumeValue)
    /// Delivers the result of writing or reading the temporary file of a buffered body.
    case finishBufferJob(BufferDiskJob)
    case fileJobFinished(SuspendedRequestHandle, FileJobResult)
    /// Serves a connection from a peer that claims to be a cluster node and wants to fetch from this node's cache.
    /// `listener` is the name hash of the listener for whose clients it fetches.
    case servePeer(Int32, listener: UInt64)
    /// Counts the in-flight requests on the client connections that are about to migrate to another node, so that the
    /// migration can wait for them.
    case announceDeparture(DepartingConnections)
    /// Detaches the client connections that migrate to another node, each as soon as it has no request in flight.
    case depart(DepartingConnections, DepartureLimits)
    /// Ends a connection migration that has completed or was canceled.
    case endDeparture
    /// Replaces the drain of the connections whose address has already left.
    case setBackgroundDeparture(DepartingConnections?)
    case releaseBatch
    case setGrants([IPAddress: Instant])
    /// Continues serving connections that have migrated to this worker.
    case adoptConnections([MigratedConnection])
    case adoptTunnels([MigratedTunnel])
    /// Hands listeners and client connections to the new process of an in-place upgrade. Connections that cannot be
    /// transferred are served until the deadline.
    case transferToNewProcess(DepartingConnections, until: Instant)
    /// Drops connections without sending FIN or RST, because another node has taken them over.
    case dropConnections(ConnectionSelection, done: @Sendable () -> Void)
    /// Stops accepting, closes idle connections and lets requests finish. The thread exits when no client is left, or
    /// at the deadline.
    case drain(until: Instant)
}
