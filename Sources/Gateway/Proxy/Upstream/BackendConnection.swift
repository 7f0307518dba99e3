import HTTP
import Model
import Posix
import VirtualIPConnections

/// A worker's state for one connection or HTTP/2 stream to a backend.
struct BackendConnection {
    enum State {
        case connecting, serving, idle
        /// The response is complete, but the backend connection is not pooled yet because the backend may wrongly send
        /// more data.
        case quarantined
        /// The connection is idle, and only its `owner` may use it.
        case reserved
        /// The connection belongs to a hedged attempt, which races with the request's primary connection until one of
        /// them responds.
        case connectingHedge, hedging
        /// The backend connection speaks HTTP/2. Requests use streams on it, each of which has its own
        /// `BackendConnection`.
        case http2
        /// The connection is closed, but its slot cannot be reused until the I/O engine reports `closed`.
        case closed
    }

    /// The kind of timeout that is currently armed on a backend connection.
    enum Timer {
        case none, connect, delivery, perTry, responseHead, uploadEnd, responseBody, splice, quarantine, idle, ping
    }

    /// How the attempt on this connection talks to its backend.
    enum Wire {
        case http1, fastCGI
        /// `parent` is the stream's connection, or `.none` while it waits for one.
        case http2Stream
    }

    let wire: Wire
    var fastCGI = FastCGIDecoder()
    let address: CompiledBackendAddress
    /// Identifies the connection's backend across routing tables; see `CompiledBackend.runtimeID`.
    let backendID: UInt32
    /// An unretained pointer to the connection's `TLSClientContext`, or nil for plaintext.
    let tlsClient: UnsafeMutableRawPointer?
    var hasSavedTLSSession = false
    /// The size of the receive buffer before it was shrunk, or 0.
    var unshrunkSize: Int32 = 0
    /// Whether the connection carries only forward-auth subrequests. They never share a connection with client requests:
    /// a server that leaves a request body unread could take it for another request, and the gateway would take the
    /// response to that for a verdict.
    var isForAuthOnly = false
    /// Whether the socket is bound to the virtual address of a tunnel's client. Such a connection is never pooled.
    var isFromVirtualAddress = false
    /// Whether the socket of a tunnel sends an RST instead of a FIN if this process is killed.
    var resetsOnKill: Bool = false
    /// Whether the backend may have authenticated the connection as one client's. It is then never pooled.
    var isPrivate = false
    /// The client connection to which this private connection belongs, and the next one in that client's list.
    var owner = ConnectionSlot.none
    var nextOfOwner = ConnectionSlot.none
    /// The client that has signed in. A trusted proxy may send requests of several clients on one connection.
    var ownerAddress: IPAddress?
    var tunnelBaseline: TunnelBaseline?
    var openedAt = Instant.zero
    var state = State.connecting
    var timer = Timer.none
    var delivery = DeliveryCheck()
    /// The timeout that follows the `delivery` timer.
    var responseTimeout: (timer: Timer, deadline: Instant) = (.none, .zero)
    /// Whether the connection came from the idle pool for its current exchange, and so may have died unnoticed.
    var isReused = false
    /// Whether a send has failed. Data that the backend sent before the failure can still be read.
    var isSendBroken = false
    /// Whether any byte of a response has arrived in the current exchange.
    var hasResponded = false
    /// The request that the connection serves or is being opened for.
    var request = RequestSlot.none
    var body = BodyDecoder(.none)
    var parseProgress = HeadParseProgress()
    /// The part received so far of a response head that is too long for the I/O engine to buffer.
    var longHead = PooledBuffer.none
    /// Whether the next input is a response head, either the first or one that follows an interim response.
    var awaitsHead = true
    /// The number of bytes sent since the connection was opened. `sentBytesBefore` is its value at the start of the
    /// current exchange.
    var sentBytes: UInt64 = 0
    var sentBytesBefore: UInt64 = 0
    /// The number of bytes sent on the wire, including TLS overhead, before the current exchange.
    var wireBytesBefore: UInt64 = 0
    /// The number of response body bytes that the current splice(2) transfer to the client has to move in total.
    /// `unsplicedAtCheck` is how many remained when its progress timer was armed.
    var spliceLength: UInt64 = 0
    var unsplicedAtCheck: UInt64 = 0
    /// Whether the last response had no body by definition (HEAD, 204 or 304), whatever its header fields say.
    var isBodiless = false
    /// The idle timeout derived from the backend's Keep-Alive field, if it sent one. `keepAlive` is the timeout
    /// actually applied.
    var announcedKeepAlive = Nanoseconds(.max)
    var keepAlive = Nanoseconds.zero
    /// For an HTTP/2 connection, this stays at the time when it was established.
    var idleSince = Instant.zero
    /// An intrusive link in the list of idle connections, or in the queue of streams that wait for an HTTP/2
    /// connection.
    var newer = ConnectionSlot.none
    var older = ConnectionSlot.none

    var isStream: Bool { wire == .http2Stream }
    var parent = ConnectionSlot.none
    /// Whether this stream is queued until an HTTP/2 connection is ready.
    var isQueued = false
    var demand = StreamDemand.headOnly
    /// While an HTTP/2 connection is being opened for one exclusive stream, each of the two refers to the other here.
    /// While a tunnel is being detached, this is its client.
    var partner = ConnectionSlot.none

    // The following fields apply only to HTTP/2 connections.

    var openStreams = 0
    /// Whether ALPN also offers HTTP/1.1, so that the backend may decline HTTP/2.
    var allowsHTTP1 = false
    var connectTimeout = Nanoseconds.zero
    var isPingPending = false
    /// When the connection was established, or was last left without streams.
    var lastStreamEnd: Instant = .zero
    /// Whether the backend's SETTINGS have arrived.
    var isEstablished = false
    var http2 = BackendHTTP2Settings.standard

    init(to backend: CompiledBackend, isStream: Bool = false) {
        address = backend.address
        backendID = backend.runtimeID
        tlsClient = backend.tlsClient?.toOpaque()
        wire = isStream ? .http2Stream : backend.version == .fastcgi ? .fastCGI : .http1
    }

    /// Creates the established connection of a tunnel that another process has opened. It never enters a pool.
    init(continuing address: CompiledBackendAddress) {
        self.address = address
        backendID = .max
        tlsClient = nil
        wire = .http1
        state = .serving
    }

    /// Creates an HTTP/2 connection to the same backend as `stream`.
    init(parentOf stream: BackendConnection) {
        address = stream.address
        backendID = stream.backendID
        tlsClient = stream.tlsClient
        wire = .http1
        state = .http2
    }

    /// Resets the per-exchange state before a request is sent on the connection.
    @inline(__always)
    mutating func startExchange(_ next: State) {
        state = next
        timer = .none
        hasResponded = false
        awaitsHead = true
        sentBytesBefore = sentBytes
        parseProgress = HeadParseProgress()
    }

    /// Records the final response head, whose fields are in `fields`.
    @inline(__always)
    mutating func startResponse(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) {
        awaitsHead = false
        isBodiless = head.traits.framing == .none
        if let idleTimeout = KeepAliveField.idleTimeout(source, fields, count: head.fieldCount) {
            announcedKeepAlive = idleTimeout
        }
    }
}

extension Slab<BackendConnection, ConnectionSlot> {
    /// Returns the request's connection if that comes from a virtual address.
    func virtualConnection(of request: UnsafeMutablePointer<Request>?) -> ConnectionSlot? {
        guard let slot = request?.pointee.backendConnection, slot != .none else { return nil }
        return self[slot].pointee.isFromVirtualAddress ? slot : nil
    }
}

extension BackendConnection {
    /// Keeps the backend from taking a tunnel that a kill has cut for a complete stream.
    mutating func resetOnKill(_ descriptor: Int32) {
        if isStream { return }
        Socket.resetOnClose(descriptor)
        resetsOnKill = true
    }
}
