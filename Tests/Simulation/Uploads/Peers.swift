import HTTP

/// Something that a client, a backend, a timer or the operator does to an exchange.
enum Move {
    case readBodyPart, backendReadsPart, backendRefusesBody, backendSendFails
    case head(ResponseTraits)
    case challenge
    case responseEnd(isClean: Bool, isBuffered: Bool)
    /// The backend closes. A chunked response may count as complete, because only its last empty line is missing.
    case backendCloses(endsChunks: Bool)
    /// The client sends its FIN, while parts of the body may still be in the socket.
    case clientCloses
    case drain, addressMoves
    /// An event that the worker passes on as it is.
    case event(ExchangeEvent)

    /// Whether the client, a timer or the operator gives up on the exchange.
    var isInterruption: Bool {
        switch self {
        case .addressMoves, .event(.clientLost), .event(.clientEOF), .event(.invalidRequest), .event(.timeout): true
        default: false
        }
    }
}

/// What the client and the backend of one request have done and seen. Nothing here is taken from the exchange's state.
struct Peers {
    enum Wire: CaseIterable {
        case http1, http2
        /// FastCGI or a gRPC call, whose upload ends with the response.
        case call
    }

    enum Connection { case none, connecting, serving, tunnel }
    enum Intake { case reading, refused, broken }

    /// This is nil if the head cannot be parsed.
    let request: RequestTraits?
    let wire: Wire

    var unreadParts: Int
    var isWithholding: Bool
    var hasClientClosed: Bool = false
    var hasClientEnded: Bool = false

    var connection: Connection
    var intake: Intake = .reading
    var hasBackendEnded: Bool = false
    /// The parts that the gateway has read, and of those the ones that wait for the backend.
    var readParts: Int = 0
    var heldParts: Int = 0
    var hasDroppedPart: Bool = false
    var isReplayable: Bool = true

    var hasResponseStarted: Bool = false
    var head: ResponseTraits?
    /// The gateway buffers no response that has overtaken the client.
    var mayBufferResponse: Bool = false
    var isResponseComplete: Bool = false

    init(_ request: RequestTraits?, to wire: Wire) {
        self.request = request
        self.wire = wire
        unreadParts = request?.framing.isEmpty == true ? 0 : 2
        isWithholding = unreadParts > 0 && request?.expectsContinue == true
        connection = request == nil ? .none : .connecting
    }

    var backendLacksBody: Bool { unreadParts + heldParts > 0 || hasDroppedPart }

    /// Whether the client has been told that its upload succeeds, and the backend may go on reading.
    var isConfirmed: Bool { wire != .call && head.map { 200..<300 ~= $0.status } == true }

    var progress: UploadProgress {
        switch intake {
        case .reading: heldParts > 0 ? .blocked : .caughtUp
        case .refused: .refused
        case .broken: .lost
        }
    }
}
