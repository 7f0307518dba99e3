import HTTP
import Posix
import VirtualIPConnections

/// A worker's state for one client connection or HTTP/2 stream. Per-request state is in `Request`.
struct ClientConnection {
    enum State {
        case awaitingProxyHeader
        /// The first bytes from the client will show whether it speaks HTTP/1 or HTTP/2.
        case detectingProtocol
        /// A listener that forwards TCP is waiting for the ClientHello or, if it terminates TLS, for the end of the
        /// handshake.
        case awaitingClientHello
        /// The connection accepts HTTP/1 requests, or is forwarded as TCP.
        case open
        /// The client connection speaks HTTP/2. Requests arrive on streams, each of which has its own
        /// `ClientConnection`.
        case http2
        /// The last request has ended, and the remaining output is being handed to the kernel.
        case closing
        /// FIN has been sent. Further input is read and discarded, so that no RST overtakes the response.
        case lingering
        /// The connection is closed, but its slot cannot be reused until the I/O engine reports `closed`.
        case closed
    }

    /// The kind of timeout that is currently armed on a client connection.
    enum Timer {
        case none, proxyHeader, requestHead, keepAlive, lateClientIdle, write, linger, finalFlush, peerHeartbeat
        case clientHello, tcpKeepAlive, backendLiveness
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
    /// The size of the receive buffer before it was shrunk, or 0.
    var unshrunkSize: Int32 = 0
    /// Whether the connection has an entry in the worker's `TCPConnectionTable`.
    var isTCP = false
    /// The listener's HTTPS redirect port at the time the client connected, or 0 for no redirect.
    var redirectPort: UInt16 = 0
    var listenerNameHash: UInt64 = 0
    /// Whether another node could take over this TCP connection when its virtual address moves. TLS, HTTP/2 and a PROXY
    /// header each rule that out.
    var isMigratable = true
    /// Whether only TLS rules that out, so that the connection can move if its keys go with it.
    var isMigratableWithKeys = false
    /// For an HTTP/2 stream, the slot of the connection that it belongs to; otherwise `.none`.
    var parent = ConnectionSlot.none
    var openStreams: UInt32 = 0
    /// The newest of the backend connections that belong to this connection.
    var privateConnection = ConnectionSlot.none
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
    /// The `WorkClass.route` of the latest request, which is charged for output that outlasts it.
    var lastRoute: UInt = 0
    var timerSetAt: Instant = .zero
    var session = HTTP1Session()
    var parseProgress = HeadParseProgress()
    /// The part received so far of a request head that is too long for the I/O engine to buffer.
    var longHead = PooledBuffer.none
    /// Whether the connection was accepted while its virtual address was moving to another node, and cannot move with
    /// it. Over HTTP/1.1, it serves only one request.
    var isLateArrival = false
    /// Whether a move of the virtual address is waiting for this connection to finish its request, or to close.
    var isAwaitedByMigration = false
    /// Whether the tunnel ends as soon as no WebSocket frame is partly sent, because its virtual address is moving.
    var isTunnelEnding = false
    /// Whether the tunnel receives nothing from the client until its virtual address has a grant again.
    var isAwaitingGrant = false
    /// Whether the socket sends an RST instead of a FIN if this process is killed.
    var resetsOnKill = false
    var tunnelMobility = TunnelMobility.none
    /// Whether the connection is a WebSocket from another process, which is relayed here like a TCP connection.
    var isContinuedWebSocket = false
    /// The position in the frames that the backend sends. Nil unless the connection has become a WebSocket.
    var webSocketFrames: WebSocketFrameScanner?
    /// The number of unsent bytes when the write timer was armed, used to measure the client's progress.
    var unsentAtCheck = 0
    /// The low bits of the number of bytes that the client had acknowledged when a write timeout last expired.
    var acknowledgedAtCheck: UInt32 = 0
    var sharedState = PublishedConnectionState()
    /// The number of bytes received from the client that have not been added to a request's traffic statistics yet.
    var receivedBytes: UInt64 = 0
    var guardState = StoredConnectionState()
    /// The time from which further input no longer extends a lingering close.
    var lingersUntil = Instant.zero
    /// For the stream of a gRPC call, how long the client may leave its messages unread. Otherwise it is zero.
    var callIdleTimeout = Nanoseconds.zero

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

    /// False while the client has yet to send its first request, for example during the TLS handshake.
    var hasBeenUsed: Bool { lastRequestAt != .zero || state == .http2 }

    /// Whether the connection is open and has no state outside the kernel between two requests. On a listener with h2c,
    /// that includes a connection that has migrated here and has not sent a request since.
    var canContinueElsewhere: Bool { isMigratable && (state == .open || state == .detectingProtocol) }

    var isGRPCStream: Bool { callIdleTimeout > .zero }

    /// Whether no request is in flight on the connection and no part of the next one has been consumed from the I/O
    /// engine.
    @inline(__always)
    var isBetweenRequests: Bool { request == .none && longHead.base == nil }

    /// Whether the connection only waits for its client's handshake or next request, since `timerSetAt`.
    var isIdle: Bool {
        guard isActive, !isStream, request == .none, openStreams == 0 else { return false }
        return timer == .keepAlive || timer == .requestHead || timer == .proxyHeader || timer == .clientHello
    }

    /// Whether the connection is neither closing nor closed.
    var isActive: Bool {
        switch state {
        case .awaitingProxyHeader, .awaitingClientHello, .detectingProtocol, .open, .http2: true
        case .closing, .lingering, .closed: false
        }
    }
}

extension ClientConnection {
    /// Returns how many bytes the client has acknowledged since the last call. A slow reader can drain the kernel's buffer
    /// for minutes before the socket accepts more.
    mutating func takeAcknowledgedBytes(total: UInt64) -> Int {
        if isStream || total == .max { return 0 }
        let current: UInt32 = UInt32(truncatingIfNeeded: total)
        defer { acknowledgedAtCheck = current }
        return Int(current &- acknowledgedAtCheck)
    }

    /// The kernel would close a killed process's socket with a FIN, which passes for the end of a stream without a
    /// length. An HTTP/2 stream has a frame for its end.
    mutating func resetOnKill(_ descriptor: Int32) {
        if resetsOnKill || isStream { return }
        Socket.resetOnClose(descriptor)
        resetsOnKill = true
    }

    /// Lets the socket end with a FIN again. The kernel must have all output by now.
    mutating func finishOnKill(_ descriptor: Int32) {
        if resetsOnKill { Socket.finishOnClose(descriptor) }
        resetsOnKill = false
    }

    /// Lets the client's HTTP/1 session choose the response's framing and whether the connection stays open.
    @inline(__always)
    mutating func decideResponseFraming(
        _ response: ResponseTraits, _ actions: ExchangeActions, _ request: UnsafeMutablePointer<Request>
    ) -> HTTP1Session.ResponseFraming {
        if actions.contains(.startTunnel) { return session.startTunnel() }
        if request.pointee.isNTLMChallenge(status: request.pointee.response.status) {
            session.continueHandshake()
        }
        let responseFraming = session.forward(response.framing, in: &request.pointee.exchange)
        request.pointee.response.framing = responseFraming.framing
        return responseFraming
    }
}
