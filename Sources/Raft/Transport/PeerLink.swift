import Posix

/// The two outbound lanes to one peer, and this node's connection state for that peer.
final class PeerLink {
    let address: String
    /// The peer's addresses in the order in which to try them. A host name is resolved again when none are left.
    private(set) var candidates: [SocketAddress]
    private let isNumeric: Bool
    var control = LaneDialer()
    var bulk = LaneDialer()
    var packets = MTUBlackHoleDetector()
    var framesDropped: UInt64 = 0
    /// Whether the newest published info has yet to be sent to this peer.
    var owesInfo = false
    /// The reason why an outbound connection to the peer was refused, or nil once one is accepted.
    var refusalThere: String?
    /// The reason why this node refuses the peer's inbound connections, or nil once it accepts one.
    var refusalHere: String?
    /// The time at which the control lane was last opened.
    var openedAt = Instant.zero

    init(address: String) {
        self.address = address
        let numeric = SocketAddress(address)
        candidates = numeric.map { [$0] } ?? []
        isNumeric = numeric != nil
    }

    /// The address to dial next, or nil if the host name must be resolved first.
    var resolved: SocketAddress? { candidates.first }

    func found(_ addresses: [SocketAddress]) { candidates = addresses }

    /// Records that the expected peer was not reached at `address`, so that the next candidate is tried.
    func failed(at address: SocketAddress) {
        if !isNumeric, candidates.first == address { candidates.removeFirst() }
    }

    func heard(at now: Instant) {
        packets.heard(at: now)
        if refusalHere != nil { refusalHere = nil }
    }

    /// Returns whether a peer that refused this node earlier has now kept a connection open long enough to count as
    /// accepting it. The welcome is no proof, because the peer detects a rolled-back data directory only after sending
    /// it.
    func isAccepted(at now: Instant) -> Bool {
        refusalThere != nil && control.openToken != nil && now >= openedAt + Self.probation
    }

    private static let probation = Nanoseconds.seconds(1)

    subscript(lane: RaftMessage.Lane) -> LaneDialer {
        get { lane == .control ? control : bulk }
        set { if lane == .control { control = newValue } else { bulk = newValue } }
    }
}
