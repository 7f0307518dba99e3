import HTTP
import Posix

/// The state of one HTTP/2 connection to a client or a backend. The worker deals only with its streams.
package struct HTTP2Connection {
    /// The lifecycle of an HTTP/2 connection, from setup to graceful shutdown (RFC 9113 section 6.8).
    enum Phase {
        /// The connection to a backend is waiting for the first SETTINGS frame, which gives the stream limit.
        case awaitingSettings
        /// The backend's first SETTINGS frame has arrived, but the worker has not yet been told that the HTTP/2
        /// connection is ready.
        case settingsReceived
        case open
        /// The first GOAWAY of a graceful shutdown has been sent. Streams that the client opened before seeing it are
        /// still served.
        case shutdownAnnounced
        /// No new streams are opened or accepted, and the existing ones run to completion.
        case draining
        /// No more frames are processed, and the worker must close the connection.
        case finished
    }

    /// A DATA frame whose header has been parsed and whose payload is still arriving.
    struct IncomingDataFrame {
        var streamID: Int32 = 0
        /// The number of data bytes of the frame that have not arrived yet, excluding padding.
        var remaining = 0
        var padding = 0
        var endsStream = false
    }

    struct IncomingHeaderBlock {
        /// The stream that the header block belongs to, or 0 if no block is in progress.
        var streamID: Int32 = 0
        /// The stream that receives the fields. If it is nil, the block is decoded only to keep the HPACK dynamic table
        /// in sync.
        var stream: UnsafeMutablePointer<HTTP2Stream>?
        var validator = HTTP2HeadValidator(.request)
        var priority: StreamPriority?
        var endsStream = false
        var isMalformed = false
        var continuations = 0
    }

    /// Keeps the place of a non-incremental response in the send queue while the worker fetches its next part, so that
    /// such responses are sent one after the other (RFC 9218 section 10).
    struct SendReservation {
        let streamID: Int32
        let urgency: UInt8
        /// The event loop iteration in which the reservation ends. A source that needs longer is slower than the
        /// client, and must not hold up the other responses.
        let endTurn: UInt64

        func defers(_ stream: UnsafeMutablePointer<HTTP2Stream>) -> Bool {
            let priority = stream.pointee.priority
            return priority.urgency > urgency
                || priority.urgency == urgency && !priority.isIncremental && stream.pointee.id > streamID
        }
    }

    package let store: UnsafeMutablePointer<HTTP2WorkerState>
    let slot: ConnectionSlot
    /// True if the peer is a client, and false if it is a backend.
    let isFrontend: Bool
    /// The size limit for a message head received on this connection.
    package let maxHeadBytes: Int
    /// True if the backend may select HTTP/1.1 instead of HTTP/2 through ALPN.
    var allowsHTTP1 = false
    /// True if any frame has arrived since the worker last checked the backend's liveness.
    var hasReceivedFrame = false
    /// The number of keepalive PINGs that were sent since the last HEADERS or DATA frame arrived.
    var pingsSinceActivity = 0
    /// The ID that the next stream would have got when the last keepalive PING was sent.
    var nextStreamIDAtPing: Int32 = 0
    /// The time at which the gateway sent its SETTINGS to a backend, and how long the acknowledgement took.
    var settingsSentAt = Instant.zero
    var roundTripTime = Nanoseconds.zero
    /// The number of streams that the gateway has cancelled on a backend connection since `cancelsCountedFrom`.
    var cancels = 0
    var cancelsCountedFrom = Instant.zero
    var phase = Phase.open
    /// True once either side has sent its final GOAWAY. The connection ends when its last stream does.
    var isGoingAway = false
    var floodGuard = HTTP2FloodDetector()
    /// The kind of HTTP/2 flood attack for which the connection is being closed, if any.
    var floodKind: HTTP2FloodKind?
    /// True if the peer's flow-control window limited the previous DATA frame to a tiny size. Consecutive tiny frames
    /// count towards flood detection.
    var wasLastFrameTiny = false
    /// Data that does not fit into the peer's window waits until the window has at least this size.
    var minUsableWindow: Int32 = 1
    /// Translates the client's header block that is being received to HTTP/1.1. It is nil between blocks.
    var requestTranslator: UnsafeMutablePointer<HTTP2ToHTTP1Request>?
    package var firstStream: UnsafeMutablePointer<HTTP2Stream>?
    /// True while the connection is linked into the list of connections that have output to flush.
    var isDirty = false
    var nextDirty: UnsafeMutablePointer<HTTP2Connection>?
    /// True once the I/O engine has closed the socket. The HTTP/2 connection is freed after its streams have been
    /// reported as closed.
    var isClosed = false
    /// The event that ends the connection, while `endAfterUploads` holds it back.
    private(set) var deferredEnd: IOCompletion?

    // MARK: Inbound state

    /// True while frames are processed and sent, from when the connection is established until either side ends it.
    package var isActive = false
    var prefaceBytesRemaining = 0
    var hasPeerSettings = false
    var incomingData = IncomingDataFrame()
    var incomingHead = IncomingHeaderBlock()
    /// `partialFrame` buffers a frame that is split across reads, and `partialField` an HPACK field that is split
    /// across frames.
    var partialFrame = PooledBuffer.none
    var partialField = PooledBuffer.none
    var decoder: HPACKDecoder
    package var receiveWindow = ReceiveWindow()
    /// The size up to which the receive window of a stream grows.
    var maxStreamWindow: Int32 = 0
    /// The part of `receiveWindow` that is not promised to any stream, and by which stream windows may still grow.
    var spareWindow: Int32 = 0
    /// The total payload of the DATA frames that have arrived.
    var receivedDataBytes = 0
    /// The highest stream that the gateway has reset. The peer cannot be unaware that a later stream is closed.
    var highestResetStreamID: Int32 = 0
    /// `highestPeerStreamID` is the highest stream that the peer has opened. `lastAcceptedStreamID` is the highest one
    /// that was accepted, which GOAWAY reports.
    var highestPeerStreamID: Int32 = 0
    package var lastAcceptedStreamID: Int32 = 0
    /// Caches the most recently used stream, to skip the hash table lookup for consecutive frames.
    var recentStream: UnsafeMutablePointer<HTTP2Stream>?
    /// True while reading is paused because the peer does not read its output.
    var isReadPaused = false

    // MARK: Outbound state

    /// Serialized HTTP/2 frames that have not been handed to the I/O layer below yet.
    package var output = PooledBuffer.none
    /// The number of unsent SETTINGS and PING acknowledgements in `output`. It is limited, to detect a peer that floods
    /// without reading.
    var pendingAcks = 0
    /// The total number of output bytes that have been handed to the I/O layer below. It shows which requests never
    /// left the gateway if the connection fails.
    package var flushedBytes: UInt64 = 0
    var encoder: HPACKEncoder
    /// `sendWindow` is the peer's connection-level flow-control window. `initialStreamWindow` is its
    /// SETTINGS_INITIAL_WINDOW_SIZE.
    var sendWindow: Int32 = ReceiveWindow.defaultSize
    var initialStreamWindow: Int32 = ReceiveWindow.defaultSize
    /// The peer's SETTINGS_MAX_CONCURRENT_STREAMS.
    var peerMaxStreams: UInt32 = .max
    /// The peer's SETTINGS_MAX_HEADER_LIST_SIZE and SETTINGS_ENABLE_CONNECT_PROTOCOL.
    var peerMaxHeaderListSize = Int.max
    var peerAllowsConnect = false
    /// The largest value that `sendWindow` has had, which approximates the size of the peer's buffer.
    var peakSendWindow = ReceiveWindow.defaultSize
    package var nextStreamID: Int32 = 1
    /// The number of streams that are open or half-closed.
    package var openStreams = 0
    /// The gateway's own limit for concurrent streams.
    var maxStreams = 0
    /// The queue of streams whose data is waiting to be scheduled or is blocked by flow control.
    var sendQueueHead: UnsafeMutablePointer<HTTP2Stream>?
    var sendQueueTail: UnsafeMutablePointer<HTTP2Stream>?
    var reservation: SendReservation?
    /// A connection error that was detected where it could not be thrown, such as while writing a frame.
    package var pendingError: HTTP2ErrorCode?

    /// The receive window with which a stream starts.
    var initialReceiveWindow: Int32 { isFrontend ? ReceiveWindow.defaultSize : HTTP2BackendSession.streamWindow }

    package init(
        _ slot: ConnectionSlot, isFrontend: Bool, maxHeadBytes: Int, store: UnsafeMutablePointer<HTTP2WorkerState>
    ) {
        self.slot = slot
        self.isFrontend = isFrontend
        self.maxHeadBytes = maxHeadBytes
        self.store = store
        encoder = HPACKEncoder(usesHuffman: isFrontend)
        // A field that cannot be decoded ends the connection. That of a backend carries the requests of many clients,
        // so it decodes far more than it forwards.
        decoder = HPACKDecoder(
            maxStringLength: isFrontend ? max(maxHeadBytes, HPACKDecoder.standardStringLimit) : HeadLimits.maximumBytes)
    }
}

extension HTTP2Connection {
    /// Returns the event that makes the worker close the connection, or nil if that has to wait. A client that has its
    /// response may leave as soon as it has sent its upload, of which the backend still lacks the end.
    mutating func endAfterUploads(_ end: IOCompletion) -> IOCompletion? {
        var next: UnsafeMutablePointer<HTTP2Stream>? = isFrontend ? firstStream : nil
        while let stream = next, !stream.pointee.isFinishingUpload { next = stream.pointee.next }
        deferredEnd = next == nil ? nil : end
        return next == nil ? end : nil
    }
}
