/// Whether this node's requests reach a backend. Every case but `serving` is an outage, which only a response ends.
package enum PassiveState: UInt64, Sendable {
    case serving
    /// The backend accepts no connections, which may be a full backlog or a blip of the network.
    case busy
    /// Health checks or requests get no answer.
    case silent
    case refusing
}
