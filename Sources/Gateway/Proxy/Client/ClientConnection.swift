import Posix
import VirtualIP

/// A client's connection. What belongs to one request is in `Request`.
struct ClientConnection {
    enum State {
        /// A proxy is about to say whose connection this is.
        case introducing
        /// Its first bytes will show which version it speaks.
        case greeting
        /// It takes requests.
        case open
        /// It speaks HTTP/2: its requests come on streams, which have places of their own.
        case carrying
        /// The last request is over; the last bytes are on their way to the kernel.
        case closing
        /// FIN was sent; what the client still sends is read and dropped, so that no RST overtakes the response.
        case lingering
        /// Closed; the slot waits for the engine to let go of it.
        case closed
    }

    /// What the connection's deadline is for.
    enum Timer {
        case none, introduction, requestHead, keepAlive, lull, write, linger, lastBytes, sign
    }

    /// What the guard has of the connection.
    struct Custody {
        enum Rest {
            /// A request began since it was last looked at, or it never was.
            case unknown
            case seenOnce
            /// At rest, and of no use to the guard.
            case ownAlone
            /// At rest, and the guard knows.
            case guarded
        }

        /// Of the descriptor that it was given, 0 for none.
        var generation: UInt64 = 0
        /// Which guard it was that has it, or has no use for it.
        var guardNumber: UInt64 = 0
        var rest = Rest.unknown

        func isSettled(with guardNumber: UInt64) -> Bool {
            switch rest {
            case .unknown, .seenOnce: false
            case .ownAlone, .guarded: self.guardNumber == guardNumber
            }
        }
    }

    /// What to do once the pending send is with the kernel.
    struct AfterSend: OptionSet {
        let rawValue: UInt8
        static let receiveFromUpstream = AfterSend(rawValue: 1 << 0)
        static let nextRequest = AfterSend(rawValue: 1 << 1)
    }

    /// Who is at the other end, or whoever a proxy there has named.
    var peer: SocketAddress
    let listener: ListenerID
    /// Its connection is secured.
    var isSecure = false
    /// Of the listener's settings when it connected.
    var redirectPort: UInt16 = 0
    var listenerName: UInt64 = 0
    /// Another node could go on with it: it is neither secured nor introduced.
    var isPortable = true
    /// Of a stream: the connection that it is on.
    var carrier = Slot.none
    /// Open ones on it.
    var streams: UInt32 = 0
    /// Counted as a connection of the peer's address. Requests of a trusted proxy count for their own.
    var isPeerCounted = false
    var state = State.open
    var timer = Timer.keepAlive
    var afterSend: AfterSend = []
    /// Under way on it; none between two, and unless it is open.
    var request = RequestSlot.none
    /// When the latest one began whose head could be read.
    var latestRequest = Instant.zero
    var session = HTTP1Session()
    var parse = ParseProgress()
    /// As much as there is of a request head that is longer than an engine holds.
    var longHead = HeldBytes.none
    /// Accepted while its address retires. With HTTP/1.1 it has one request.
    var isLate = false
    /// Somebody waits for the end of its request.
    var isAwaited = false
    /// What a pending send still had to do when its deadline was set.
    var unsentAtCheck = 0
    var shared = SharedPosition()
    /// Bytes received that no request has counted yet.
    var receivedBytes: UInt64 = 0
    var custody = Custody()
    /// Bytes read and dropped while lingering.
    var lingered = 0

    init(peer: SocketAddress, listener: ListenerID) {
        self.peer = peer
        self.listener = listener
    }

    /// A stream, which ends with its response.
    init(streamOn slot: Slot, _ connection: ClientConnection) {
        self.init(peer: connection.peer, listener: connection.listener)
        carrier = slot
        isSecure = connection.isSecure
        redirectPort = connection.redirectPort
        listenerName = connection.listenerName
        isPortable = false
        isPeerCounted = connection.isPeerCounted
        session.endsAfterResponse = true
    }

    @inline(__always)
    var isStream: Bool { carrier != .none }

    /// Between two requests: nothing of the next one was taken from the engine.
    @inline(__always)
    var isBetweenRequests: Bool { request == .none && longHead.base == nil }

    /// It is not about to end.
    var isServed: Bool {
        switch state {
        case .introducing, .greeting, .open, .carrying: true
        case .closing, .lingering, .closed: false
        }
    }
}
