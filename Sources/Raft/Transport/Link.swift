import Posix

/// The dialled lanes of one peer and what is known of it.
final class Link {
    let address: String
    /// Where it may be, in the order to try; a name that has none left is looked up again.
    private(set) var candidates: [SocketAddress]
    private let isNumeric: Bool
    var control = Dialer()
    var bulk = Dialer()
    var packets = PacketLossWatch()
    var framesDropped: UInt64 = 0
    /// The newest info was not sent yet.
    var owesInfo = false
    /// Why the peer does not let this node in; nil once it does.
    var refusalThere: String?
    /// Why this node does not let the peer in; nil once it does.
    var refusalHere: String?
    /// When the control lane was opened last.
    var openedAt = Instant.zero

    init(address: String) {
        self.address = address
        let numeric = SocketAddress(address)
        candidates = numeric.map { [$0] } ?? []
        isNumeric = numeric != nil
    }

    /// Where to dial; nil when the name has to be looked up first.
    var resolved: SocketAddress? { candidates.first }

    func found(_ addresses: [SocketAddress]) { candidates = addresses }

    /// Nobody was reached there whom this node was looking for: the next address is tried.
    func failed(at address: SocketAddress) {
        if !isNumeric, candidates.first == address { candidates.removeFirst() }
    }

    /// The peer said something.
    func heard(at now: Instant) {
        packets.heard(at: now)
        if refusalHere != nil { refusalHere = nil }
    }

    /// After a refusal, a peer has let this node in when it has kept the connection for a while: it refuses whoever's data
    /// was set back only after its welcome.
    func isAccepted(at now: Instant) -> Bool {
        refusalThere != nil && control.openToken != nil && now >= openedAt + Self.probation
    }

    private static let probation = Nanoseconds.seconds(1)

    subscript(lane: Message.Lane) -> Dialer {
        get { lane == .control ? control : bulk }
        set { if lane == .control { control = newValue } else { bulk = newValue } }
    }
}
