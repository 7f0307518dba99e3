import Posix
import Raft

/// The services that forwarding needs from its node. The methods are called on the forwarder's thread.
package protocol ConnectionForwardingDelegate: ConnectionMigrationDelegate {
    var forwardingPolicy: ConnectionForwarding.Policy { get }

    /// The ports on which another node may rebuild a connection and send a response of its own.
    var plainHTTPPorts: ServedPorts { get }

    /// Whether the keys of TLS connections may go to `node`, or nil if it has just started and not said so yet.
    func acceptsKeys(_ node: NodeID) -> Bool?

    /// Makes the workers relay the clients' bytes on each of these addresses only until its time.
    func setGrants(_ grants: [IPAddress: Instant])

    /// Makes the workers release or close the connections of `departing` whenever no move or upgrade needs them.
    func setBackgroundDeparture(_ departing: DepartingConnections?)

    /// Makes the workers release the connections that they had to skip because the last batch was full.
    func releaseNextBatch()

    /// Returns a value for `MigratedConnection.reservation`, or nil if the node is too full.
    func reserveConnections(_ count: Int) -> (any Sendable)?

    /// Returns once the workers have closed the connections silently.
    func drop(_ selection: ConnectionSelection)

    func report(_ status: ForwardingStatus)

    /// Reports why forwarding rules that were in force cannot be repaired, or nil once they work again.
    func reportForwardingRules(failure: SystemError?)
}
