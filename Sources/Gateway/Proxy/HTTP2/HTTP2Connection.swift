import Posix

/// The state of one HTTP/2 connection to a client or a backend. The worker deals only with its streams.
struct HTTP2Connection {
    /// The lifecycle of an HTTP/2 connection, from setup to graceful shutdown (RFC 9113 section 6.8).
    enum Phase {
        /// The connection to a backend is waiting for the first SETTINGS frame, which gives the stream limit.
        case greeting
        /// The backend's first SETTINGS frame has arrived, and `connected` has yet to be reported to the worker.
        case greeted
        case open
        /// The first GOAWAY of a graceful shutdown has been sent. Streams that the client opened before seeing it are
        /// still served.
        case warned
        /// No new streams are opened or accepted, and the existing ones run to completion.
        case leaving
        /// No more frames are processed, and the worker must close the connection.
        case over
    }

    /// A DATA frame whose header has been parsed and whose payload is still arriving.
    struct IncomingDataFrame {
        var stream: Int32 = 0
        /// The number of data bytes of the frame that have not arrived yet, excluding padding.
        var count = 0
        var padding = 0
        var endsStream = false
    }

    struct IncomingHeaderBlock {
        /// The stream that the header block belongs to, or 0 if no block is in progress.
        var stream: Int32 = 0
        /// The stream that receives the fields. If it is nil, the block is decoded only to keep the HPACK dynamic table
        /// in sync.
        var channel: UnsafeMutablePointer<HTTP2Stream>?
        var rules = HTTP2HeadValidator(.request)
        var priority: StreamPriority?
        var endsStream = false
        var isMalformed = false
        var continuations = 0
    }

    let store: UnsafeMutablePointer<HTTP2StreamStore>
    let slot: ConnectionSlot
    /// True if the peer is a client, and false if it is a backend.
    let isServing: Bool
    /// The size limit for a message head received on this connection.
    let headBytes: Int
    /// True if the backend may select HTTP/1.1 instead of HTTP/2 through ALPN.
    var isChoice = false
    /// True if any frame has arrived since the worker last checked the backend's liveness.
    var wasHeard = false
    /// True if a HEADERS or DATA frame has arrived since the last keepalive PING was sent.
    var hasSpoken = true
    var phase = Phase.open
    /// True once either side has sent its final GOAWAY. The connection ends when its last stream does.
    var isEnding = false
    var flood = FloodGuard()
    /// The kind of flood for which the connection is being closed, if any.
    var excess: FloodKind?
    /// True if flow control limited the previous DATA frame to a tiny size.
    var wasCut = false
    /// Translates the client's header block that is being received to HTTP/1.1. It is nil between blocks.
    var head: UnsafeMutablePointer<HTTP2ToHTTP1Request>?
    var firstStream: UnsafeMutablePointer<HTTP2Stream>?
    /// True while the connection is linked into the list of connections that have output to flush.
    var isDirty = false
    var nextDirty: UnsafeMutablePointer<HTTP2Connection>?
    /// True once the engine has closed the socket. The connection is freed after its streams have been reported as
    /// closed.
    var isClosed = false

    // MARK: Inbound state

    /// True while frames are processed and sent, from when the connection is established until either side ends it.
    var isSpeaking = false
    var prefaceLeft = 0
    var hasSettings = false
    var openData = IncomingDataFrame()
    var openHead = IncomingHeaderBlock()
    /// `partialFrame` buffers a frame that is split across reads, and `partialField` an HPACK field that is split
    /// across frames.
    var partFrame = PooledBuffer.none
    var partField = PooledBuffer.none
    var decoder = HPACKDecoder()
    var window = ReceiveWindow()
    /// `highestPeerStreamID` is the highest stream that the peer has opened. `lastAcceptedStreamID` is the highest one
    /// that was accepted, which GOAWAY reports.
    var lastStream: Int32 = 0
    var lastTaken: Int32 = 0
    /// Caches the most recently used stream, to skip the hash table lookup for consecutive frames.
    var recent: UnsafeMutablePointer<HTTP2Stream>?
    /// True while reading is paused because the peer does not read its output.
    var isHeldUp = false

    // MARK: Outbound state

    /// Serialized frames that have not been handed to the engine yet.
    var output = PooledBuffer.none
    /// The number of SETTINGS and PING acknowledgements in `output`.
    var repliesHeld = 0
    /// The total number of output bytes that have been handed to the engine.
    var passedBytes: UInt64 = 0
    var encoder: HPACKEncoder
    /// `sendWindow` is the peer's connection-level flow-control window. `initialStreamWindow` is its
    /// SETTINGS_INITIAL_WINDOW_SIZE.
    var sendWindow: Int32 = ReceiveWindow.standard
    var streamWindow: Int32 = ReceiveWindow.standard
    /// The peer's SETTINGS_MAX_CONCURRENT_STREAMS.
    var streamLimit: UInt32 = .max
    var nextStream: Int32 = 1
    /// The number of streams that are open or half-closed.
    var openStreams = 0
    /// The SETTINGS_MAX_CONCURRENT_STREAMS that the gateway enforces on a client.
    var allowedStreams = 0
    /// The queue of streams whose data is waiting to be scheduled or is blocked by flow control.
    var firstWaiting: UnsafeMutablePointer<HTTP2Stream>?
    var lastWaiting: UnsafeMutablePointer<HTTP2Stream>?
    /// A connection error that was detected where it could not be thrown, such as while writing a frame.
    var fault: HTTP2ErrorCode?

    init(_ slot: ConnectionSlot, isServing: Bool, headBytes: Int, store: UnsafeMutablePointer<HTTP2StreamStore>) {
        self.slot = slot
        self.isServing = isServing
        self.headBytes = headBytes
        self.store = store
        encoder = HPACKEncoder(isCompact: isServing)
    }
}
