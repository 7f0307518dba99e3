import Posix

/// A connection to a backend: being opened, serving one request, or idle in the pool.
struct UpstreamConnection {
    enum State {
        case connecting, serving, idle
        /// Not in the pool yet: the backend may still be sending.
        case resting
        /// Of a request that another connection serves, until one of both brings the answer.
        case connectingSecond, racing
        /// Speaks HTTP/2: requests have streams on it, which have places of their own.
        case carrying
        /// Has a copy of a request, and serves nobody.
        case mirroring
        /// Asks whether a request may be served, which waits for the answer.
        case asking
        /// Leads to another node, which is to bring an answer for the cache.
        case nodeFetch
        /// Closed; the slot waits for the engine to let go of it.
        case closed
    }

    /// What the connection's deadline is for.
    enum Timer {
        case none, connect, tryHead, responseHead, responseBody, splice, rest, idle, silence
    }

    let address: SocketAddress
    /// `BackendSlot.runtimeID`.
    let backendID: UInt32
    /// Of the `TLSClient` that secures it; nil: it is plain.
    let security: UnsafeMutableRawPointer?
    /// What it gave to be resumed is with the pool.
    var hasGivenSession = false
    var state = State.connecting
    var timer = Timer.none
    /// Came out of the pool for its present exchange, so it may have died unnoticed.
    var isReused = false
    /// A send failed. What the backend said before may still be read.
    var isSendBroken = false
    /// The present exchange has seen a byte of its response.
    var hasReplied = false
    /// Which it serves or is to serve.
    var request = RequestSlot.none
    var body = BodyDecoder(.none)
    var parse = ParseProgress()
    /// Of the request's pause, see `PausedRequest`, where it asks on behalf of one.
    var question: UInt64 = 0
    /// Retained.
    var nodeFetch: Unmanaged<NodeFetch>?
    /// What there is of a head that is longer than an engine holds. Of a mirror or a question, the request until it can be sent.
    var longHead = HeldBytes.none
    /// A response head, the first or one after an interim one, comes next.
    var awaitsHead = true
    /// Bytes handed to the kernel since the connection was opened, and before the present exchange.
    var sentBytes: UInt64 = 0
    var sentBytesBefore: UInt64 = 0
    /// What that is on the wire.
    var wireBytesBefore: UInt64 = 0
    /// Body bytes that the splice under way has to move, and had to when its deadline was set.
    var spliced: UInt64 = 0
    var unsplicedAtCheck: UInt64 = 0
    /// The last response had no body, whatever its head says.
    var isBodiless = false
    /// For which the backend lets the connection be idle, as far as it has said so, and for which it is kept.
    var announcedKeepAlive = Nanoseconds(.max)
    var keepAlive = Nanoseconds.zero
    /// When the last exchange ended.
    var idleSince = Instant.zero
    /// Neighbours in the list of idle connections, or of streams that wait for one.
    var newer = Slot.none
    var older = Slot.none

    /// It has a request on a connection of HTTP/2: `carrier`, which is none as long as it waits for one.
    let isStream: Bool
    var carrier = Slot.none
    /// It is in the line of those that wait.
    var isQueued = false

    // Of a connection that carries streams.

    /// Open ones.
    var streams = 0
    /// The backend was free to choose HTTP/1.1.
    var isChoice = false
    /// In which it had to be there.
    var connectTime = Nanoseconds.zero
    /// The backend was asked whether it is still there.
    var isAsked = false

    init(to backend: BackendSlot, isStream: Bool = false) {
        address = backend.address
        backendID = backend.runtimeID
        security = backend.security?.toOpaque()
        self.isStream = isStream
    }

    /// Carries streams to the backend to which `stream` leads.
    init(carrying stream: UpstreamConnection) {
        address = stream.address
        backendID = stream.backendID
        security = stream.security
        isStream = false
        state = .carrying
    }

    /// It is about to bring the response to a request.
    @inline(__always)
    mutating func beginExchange(_ next: State) {
        state = next
        timer = .none
        hasReplied = false
        awaitsHead = true
        sentBytesBefore = sentBytes
        parse = ParseProgress()
    }
}
