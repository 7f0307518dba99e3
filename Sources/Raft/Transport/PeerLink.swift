import Posix

/// The two outbound connections to one Raft peer (the control lane and the bulk lane), and this node's connection state
/// for that peer.
final class PeerLink {
    let address: String
    var selector: PeerAddressSelector
    var control = PeerReconnectStateMachine()
    var bulk = PeerReconnectStateMachine()
    var packetLoss = MTUBlackHoleDetector()
    var clones = CloneDetector()
    var framesDropped: UInt64 = 0
    /// The newest series of application messages, and the connection that has taken all of them so far.
    var series: (id: UInt64, token: UInt64?)?
    /// Whether the newest status data that this node published with `publish(info:)` has yet to be sent to this peer.
    var needsInfo = false
    /// The reason why an outbound connection to the peer was refused, or nil once one is accepted.
    var outboundRefusal: PeerRefusal?
    /// The reason why this node refuses the peer's inbound connections, or nil once it accepts one.
    var inboundRefusal: PeerRefusal?
    /// The inbound control connection that was admitted last, and the start of the process that dialed it.
    var inboundControl: (token: UInt64, start: NodeStartHistory.Start?)?
    /// The time at which the outbound control connection to the peer, which carries heartbeats and votes, was last
    /// opened.
    var openedAt = Instant.zero

    init(_ peer: PeerAddress) {
        address = peer.address
        selector = PeerAddressSelector(peer)
    }

    var resolved: SocketAddress? { selector.current }

    /// The peer's IP address, or nil if it is configured by name.
    var fixedIP: IPAddress? { selector.isNumeric ? resolved?.ip : nil }

    func hasAddress(_ ip: IPAddress) -> Bool { selector.candidates.contains { $0.ip == ip } }

    func recordActivity(at now: Instant) {
        packetLoss.recordActivity(at: now)
        if inboundRefusal != nil { inboundRefusal = nil }
    }

    /// Returns whether a peer that refused this node earlier has now kept a connection open long enough to count as
    /// accepting it. A completed handshake is no proof, because the peer detects a rolled-back data directory only
    /// afterwards.
    func isAccepted(at now: Instant) -> Bool {
        outboundRefusal != nil && control.openToken != nil && now >= openedAt + Self.acceptanceDelay
    }

    private static let acceptanceDelay = Nanoseconds.seconds(1)

    subscript(lane: RaftMessage.Lane) -> PeerReconnectStateMachine {
        get { lane == .control ? control : bulk }
        set { if lane == .control { control = newValue } else { bulk = newValue } }
    }
}
