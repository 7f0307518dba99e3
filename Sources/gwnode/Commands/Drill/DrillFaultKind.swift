/// The fault that `gwnode drill` injects into the leader in each round.
package enum DrillFaultKind: String, CaseIterable, Hashable, Sendable {
    /// Sends SIGKILL to the leader's process.
    case kill
    /// Suspends the leader's process with SIGSTOP until another node has taken over. Unless a separate guard process
    /// removes its virtual addresses, the stopped process keeps receiving some of the new connections until then.
    case stop
    /// Drops the traffic between the leader and the other nodes, on the leader's machine, until another node has taken
    /// over.
    case cut
    /// Transfers leadership gracefully, as `gwnode leader transfer` does.
    case transfer

    /// Whether this kind of failover drill can disrupt clients, and therefore needs the operator's confirmation.
    var isFault: Bool {
        switch self {
        case .kill, .stop, .cut: true
        case .transfer: false
        }
    }

    /// The description of the fault that the drill will inject, shown when the operator is asked for confirmation.
    var actionDescription: String {
        switch self {
        case .kill: "kill the leader's process"
        case .stop: "stop the leader's process for a while"
        case .cut: "cut the leader off from the other nodes for a while"
        case .transfer: "hand leadership over"
        }
    }
}
