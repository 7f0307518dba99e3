import HTTP
import Posix
import VirtualIP

/// A worker's state for one client connection or HTTP/2 stream. Per-request state is in `Request`.
struct ClientConnection {
    enum State {
        case awaitingProxyHeader
        /// The first bytes from the client will show whether it speaks HTTP/1 or HTTP/2.
        case detectingProtocol
        /// The connection accepts HTTP/1 requests.
        case open
        /// The connection speaks HTTP/2. Requests arrive on streams, each of which has a slot of its own.
        case http2
        /// The last request has ended, and the remaining output is being handed to the kernel.
        case closing
        /// FIN has been sent. Further input is read and discarded, so that no RST overtakes the response.
        case lingering
        /// The connection is closed, but the engine has not released its slot yet.
        case closed
    }

    /// The kind of timeout that is currently armed on a client connection.
    enum Timer {
        case none, proxyHeader, requestHead, keepAlive, lateClientIdle, write, linger, finalFlush, peerHeartbeat
    }

    /// Tracks whether the guard process holds a copy of this connection's descriptor.
    struct GuardState {
        enum Idleness {
            /// The connection has not been scanned yet, or has started a request since the last scan.
            case unknown
            case seenIdleOnce
            /// The connection is idle, but its local address is not one whose connections the guard stores.
            case ineligible
            /// The connection is idle, and the guard has been notified of that.
            case guarded
        }

        /// The generation under which the descriptor was passed to the guard, or 0 if it was not passed.
        var generation: UInt64 = 0
        /// Identifies the guard process to which this state applies. The value changes when the guard restarts.
        var guardGeneration: UInt64 = 0
        var idleness = Idleness.unknown

        func isUpToDate(with guardGeneration: UInt64) -> Bool {
            switch idleness {
            case .unknown, .seenIdleOnce: false
            case .ineligible, .guarded: self.guardGeneration == guardGeneration
            }
        }
    }

    /// Actions to perform once the kernel has accepted the pending send.
    struct AfterSend: OptionSet {
        let rawValue: UInt8
        static let resumeResponse = AfterSend(rawValue: 1 << 0)
        static let nextRequest = AfterSend(rawValue: 1 << 1)
    }

    /// The remote address of the socket, or the client address from the PROXY header if there was one.
    var peer: SocketAddress
    let listener: ListenerID
    var isSecure = false
    /// The listener's HTTPS redirect port at the time the client connected, or 0 for no redirect.
    var redirectPort: UInt16 = 0
    var listenerNameHash: UInt64 = 0
    /// Whether another node could take over this connection. TLS, HTTP/2 and a PROXY header each rule that out.
    var isMigratable = true
    /// For an HTTP/2 stream, the slot of the connection that it belongs to; otherwise `.none`.
    var parent = ConnectionSlot.none
    var openStreams: UInt32 = 0
    /// Whether this connection counts against the connection limit of the peer's address. For a trusted proxy, each
    /// request counts against its own client's address instead.
    var isPeerCounted = false
    var state = State.open
    var timer = Timer.keepAlive
    var afterSend: AfterSend = []
    /// The request in flight. It is `.none` between requests and in every state but `.open`.
    var request = RequestSlot.none
    /// The start time of the most recent request whose head could be parsed.
    var lastRequestAt = Instant.zero
    var session = HTTP1Session()
    var parseProgress = ParseProgress()
    /// The part received so far of a request head that is too long for the engine to buffer.
    var longHead = PooledBuffer.none
    /// Whether the connection was accepted while its virtual address was moving to another node. Over HTTP/1.1, it
    /// serves only one request.
    var isLateArrival = false
    /// Whether a pending connection migration is waiting for this connection's request to end.
    var isAwaitedByDeparture = false
    /// The number of unsent bytes when the write timer was armed, used to measure the client's progress.
    var unsentAtCheck = 0
    var sharedState = SharedConnectionState()
    /// Received bytes that have not been attributed to a request yet.
    var receivedBytes: UInt64 = 0
    var guardState = GuardState()
    var lingeredBytes = 0

    init(peer: SocketAddress, listener: ListenerID) {
        self.peer = peer
        self.listener = listener
    }

    /// Creates the state of an HTTP/2 stream on `connection`. A stream ends with its response.
    init(streamOn slot: ConnectionSlot, _ connection: ClientConnection) {
        self.init(peer: connection.peer, listener: connection.listener)
        parent = slot
        isSecure = connection.isSecure
        redirectPort = connection.redirectPort
        listenerNameHash = connection.listenerNameHash
        isMigratable = false
        isPeerCounted = connection.isPeerCounted
        session.closesAfterResponse = true
    }

    @inline(__always)
    var isStream: Bool { parent != .none }

    /// Whether no request is in flight and no part of the next one has been consumed from the engine.
    @inline(__always)
    var isBetweenRequests: Bool { request == .none && longHead.base == nil }

    /// Whether the connection is neither closing nor closed.
    var isActive: Bool {
        switch state {
        case .awaitingProxyHeader, .detectingProtocol, .open, .http2: true
        case .closing, .lingering, .closed: false
        }
    }
}
