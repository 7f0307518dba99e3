import HTTP

/// Drives the real `Exchange` and `HTTP1Session` of one client connection or stream, with the reports that a worker makes.
struct SimulatedWorker {
    enum UploadTimer { case none, idle, silentStream }

    private(set) var peers: Peers
    private(set) var exchange: Exchange
    private var session: HTTP1Session = HTTP1Session()
    private(set) var framing: HTTP1Session.ResponseFraming = HTTP1Session.ResponseFraming()
    /// What happens to the connection after the request, or nil while that is in flight.
    private(set) var next: HTTP1Session.ConnectionDisposition?
    private(set) var isReceivingBody: Bool = true
    private(set) var isResponseDeferred: Bool = false
    private(set) var uploadTimer: UploadTimer = .none
    private(set) var isDraining: Bool = false
    /// All actions that the latest move has caused.
    private(set) var actions: ExchangeActions = []

    /// Starts a request, on the connection of `previous` if that is given.
    init(_ peers: Peers, after previous: SimulatedWorker? = nil) {
        self.peers = peers
        exchange = peers.request.map { Exchange($0) } ?? .forUnparsedHead
        if let previous { session = previous.session }
        if exchange.request.version == .http2 { session.closesAfterResponse = true }
        session.startRequest(exchange.request)
    }

    mutating func apply(_ move: Move) {
        actions = []
        switch move {
        case .readBodyPart: readBodyPart()
        case .backendReadsPart:
            peers.heldParts -= 1
            continueUpload()
        case .backendRefusesBody:
            peers.intake = .refused
            continueUpload()
        case .backendSendFails:
            peers.intake = .broken
            continueUpload()
        case .head(let head): readHead(head)
        case .challenge: isResponseDeferred = exchange.deferResponse(peers.progress)
        case .responseEnd(let isClean, let isBuffered):
            peers.isResponseComplete = true
            let event: ExchangeEvent = .responseEnd(isClean: isClean && peers.progress == .caughtUp)
            endResponse(event, stopsUpload: isBuffered)
        case .backendCloses(let endsChunks):
            peers.isResponseComplete = endsChunks || peers.head?.framing == .untilClose
            endResponse(endsChunks ? .responseEnd(isClean: false) : .backendEOF(.possiblyReceived), stopsUpload: true)
        case .clientCloses:
            peers.hasClientClosed = true
            if !exchange.outlivesClient { handle(.clientLost) }
        case .drain: (isDraining, session.closesAfterResponse) = (true, true)
        case .addressMoves: perform(exchange.interruptForMove())
        case .event(let event): pass(event)
        }
    }

    private mutating func readBodyPart() {
        (peers.unreadParts, peers.readParts) = (peers.unreadParts - 1, peers.readParts + 1)
        peers.isWithholding = false
        handle(peers.unreadParts == 0 ? .requestEnd : .requestBody)
        if actions.contains(.forwardRequestBody) || peers.connection == .connecting {
            peers.heldParts += 1
        } else {
            peers.hasDroppedPart = true
        }
        continueUpload()
    }

    private mutating func continueUpload() {
        receiveBody()
        if exchange.awaitsUpload { handle(.uploadProgress(peers.progress)) }
    }

    private mutating func receiveBody() {
        isReceivingBody = peers.connection == .connecting || exchange.upload.isDiscarding || peers.progress == .caughtUp
    }

    private mutating func readHead(_ head: ResponseTraits) {
        peers.hasResponseStarted = true
        if head.status == 100 { peers.isWithholding = false }
        handle(.response(head, upload: exchange.confirmsUpload(head) && peers.wire != .call ? peers.progress : nil))
        guard actions.contains(.forwardResponse) else { return }
        (peers.head, peers.mayBufferResponse) = (head, peers.unreadParts == 0)
        if actions.contains(.startTunnel) {
            (framing, peers.connection) = (session.startTunnel(), .tunnel)
        } else {
            framing = session.forward(head.framing, in: &exchange)
        }
    }

    private mutating func endResponse(_ event: ExchangeEvent, stopsUpload: Bool) {
        if exchange.hasOvertakenUpload {
            handle(.uploadProgress(peers.progress))
            if stopsUpload { handle(.uploadProgress(.lost)) }
        }
        if stopsUpload, peers.intake == .reading { peers.intake = .broken }
        handle(event)
    }

    private mutating func pass(_ event: ExchangeEvent) {
        switch event {
        case .clientEOF: (peers.hasClientEnded, session.clientEnded) = (true, true)
        case .backendEOF, .backendLost:
            peers.hasBackendEnded = true
            if peers.intake == .reading { peers.intake = .broken }
        case .replayBufferDropped: peers.isReplayable = false
        case .retry, .declinedByBackend: peers.hasResponseStarted = false
        case .responseStarted: peers.hasResponseStarted = true
        case .connected:
            (peers.connection, peers.hasBackendEnded) = (.serving, false)
            receiveBody()
        default: break
        }
        handle(event)
    }

    private mutating func handle(_ event: ExchangeEvent) { perform(exchange.handle(event)) }

    private mutating func perform(_ new: ExchangeActions) {
        actions.formUnion(new)
        if !new.isDisjoint(with: [.poolBackend, .discardBackend]) { peers.connection = .none }
        if new.contains(.retry) {
            (peers.connection, peers.intake, peers.heldParts) = (.connecting, .reading, peers.readParts)
        }
        if !new.isDisjoint(with: [.resumeResponse, .discardBackend]) { isResponseDeferred = false }
        if new.contains(.readRequestBody) { receiveBody() }
        if new.contains(.awaitUpload) { uploadTimer = exchange.awaitsSilentStream ? .silentStream : .idle }
        if new.contains(.respond) {
            framing = session.respondLocally(in: exchange)
        }
        if !new.isDisjoint(with: .terminalActions) {
            next = session.endRequest(with: new, framing.framing, isRead: exchange.requestEnded)
        }
    }
}
