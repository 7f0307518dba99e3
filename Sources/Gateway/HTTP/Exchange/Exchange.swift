import Posix

/// The state machine of one request and its response. It has no buffers, sockets or clock.
///
/// A worker reports events and carries out the returned actions. The exchange decides on retries, interim and early
/// responses, upgrades and lost connections (RFC 9110). `HTTP1Session` decides what the end of a request means for the
/// client's connection.
public struct Exchange: Sendable {
    /// The hard limit on resending a request that a backend may have seen: the largest configurable retry count, plus
    /// one for a dead pooled connection. The worker enforces the upstream's own retry count, and the time limit for a
    /// request that no backend has seen, by reporting `unavailable`.
    public static let maxResends: UInt8 = 11
    /// The maximum number of interim responses that are forwarded for one request. It is high because some servers send
    /// one every few seconds while they work.
    public static let maxInterimResponses: UInt8 = 250

    public enum Phase: UInt8, Sendable {
        /// A backend is being selected or connected to.
        case connecting
        /// The request is being sent, and no final response head has arrived yet.
        case awaitingResponse
        /// The response head has been sent to the client, and the body is being forwarded.
        case responding
        /// The client has been sent the whole response, which nothing that happens to the upload can fail any more.
        case responded
        /// The protocol was switched, and bytes are relayed in both directions.
        case tunnel
        /// The backend has been released, and the buffered rest of its response is being sent to the client.
        case flushing
        case finished
    }

    /// What the backend does with its connection after the response.
    private enum BackendIntent { case staysOpen, closes, readsUpload }

    public private(set) var phase = Phase.connecting
    /// The request's method, version and framing, or those of a plain GET if its head could not be parsed.
    public let request: RequestTraits
    public private(set) var upload: Upload
    private var input: Upload.Input
    /// True while all request bytes sent so far are still buffered, so that the request can be sent again.
    private var isReplayable = true
    /// True once any byte of a response has arrived. It is never true while connecting, and always true once the client
    /// has a response head.
    private var hasResponseStarted = false
    public private(set) var isRetried = false
    /// The number of retries after attempts that a backend may have seen, at most `maxResends`.
    private var resends: UInt8 = 0
    public private(set) var interimResponses: UInt8 = 0
    private var backendIntent: BackendIntent = .closes
    private var responseFraming = BodyFraming.none
    /// True once the client has half-closed its connection and will send nothing more.
    public private(set) var clientEnded = false
    /// True once the backend has sent a FIN. It is tracked only for tunnels.
    public private(set) var backendEnded = false
    /// True if there is no HTTP request, because the client's listener forwards TCP.
    public private(set) var isTCP = false
    private var tunnelEnd: TunnelEndReason?

    /// The gateway-generated response to send to the client on the `respond` action. Between retries it holds the error
    /// of the latest attempt.
    public private(set) var localResponse = LocalResponse.noBackend

    /// The reason why the client gets no complete response from a backend. It is nil until the exchange is flushing or
    /// has finished.
    public private(set) var failure: LocalResponse?

    /// Starts an exchange in the `connecting` phase, for a request that still needs a backend.
    public init(_ request: RequestTraits) {
        self.request = request
        upload = request.framing.isEmpty ? .none : .sending(defersResponse: false)
        input = request.framing.isEmpty ? .ended : request.expectsContinue ? .withheld : .arriving
    }

    /// An exchange for a request whose head is malformed or never arrived, and which therefore needs a local error
    /// response.
    public static var forUnparsedHead: Exchange {
        var exchange = Exchange(RequestTraits())
        exchange.input = .arriving
        return exchange
    }

    /// True once the whole request has been read from the client. This is always true in a tunnel.
    public var requestEnded: Bool { input == .ended }
    /// Whether the client withholds the body until it gets 100 Continue. The backend's timeout applies meanwhile.
    public var awaitsContinue: Bool { input == .withheld }
    public var isTunnel: Bool { phase == .tunnel }
    public var isFinished: Bool { phase == .finished }
    /// Whether the exchange has succeeded with a backend that closes the connection after it.
    public var isBackendClosing: Bool {
        (isFinished || phase == .flushing) && failure == nil && tunnelEnd == nil && requestEnded
            && backendIntent == .closes
    }

    /// True if a retry is still possible: the request is replayable, the resend limit is not reached, and the client
    /// has not been sent any response.
    public var canRetry: Bool {
        phase == .awaitingResponse && interimResponses == 0 && isReplayable && resends < Exchange.maxResends
    }

    /// True if the request can be retried and its method is idempotent, so that a retry is harmless even if a backend
    /// has already processed it.
    public var canRetrySafely: Bool { canRetry && request.method.isIdempotent }

    /// Handles one event and returns the actions to carry out. Traps on an event that is impossible in the current
    /// phase, which is always a bug in the caller and cannot be provoked by a client or backend.
    public mutating func handle(_ event: ExchangeEvent) -> ExchangeActions {
        defer { assertInvariant(brokenInvariant == nil, "\(brokenInvariant ?? "") after \(event)") }
        return switch phase {
        case .connecting: whenConnecting(event)
        case .awaitingResponse: whenAwaitingResponse(event)
        case .responding: whenResponding(event)
        case .responded: whenResponded(event)
        case .tunnel: whenTunnel(event)
        case .flushing: whenFlushing(event)
        case .finished: whenFinished(event)
        }
    }

    /// Describes the first violated invariant of the exchange's state, or is nil if all hold. Debug builds and tests
    /// check it after each event.
    public var brokenInvariant: StaticString? {
        if resends > Self.maxResends { return "too many resends" }
        if failure != nil, phase != .finished, phase != .flushing { return "still running after a failure" }
        switch phase {
        case .connecting where hasResponseStarted: return "connecting after a response has started"
        case .responding where !hasResponseStarted, .tunnel where !hasResponseStarted,
            .flushing where !hasResponseStarted:
            return "responding without a response"
        case .tunnel: return requestEnded ? nil : "tunnel before the end of the request"
        case .connecting, .awaitingResponse, .responding, .responded, .flushing:
            return backendEnded ? "half-closed outside a tunnel" : nil
        case .finished: return nil
        }
    }

    /// An event after the exchange has finished is a bug in the caller. Release builds ignore it, because no request
    /// depends on it any more.
    private func whenFinished(_ event: ExchangeEvent) -> ExchangeActions {
        assertInvariant(false, "\(event) after the exchange finished")
        return []
    }

    // MARK: The transition table, with one function for each phase

    private mutating func whenConnecting(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .connected where isTCP:
            hasResponseStarted = true
            phase = .tunnel
            return .startTunnel
        case .connected:
            phase = .awaitingResponse
            return .forwardRequest
        case .connectFailed, .backendEOF, .backendLost:
            return retryOrFail(.backendUnreachable, mayHaveBeenSeen: false)
        case .timeout(.connect):
            return retryOrFail(.connectTimeout, mayHaveBeenSeen: false)
        case .unroutable:
            return fail(.noRoute)
        case .respondedLocally(let response):
            return fail(response)
        case .servedFromCache:
            hasResponseStarted = true
            phase = .responding
            return []
        case .unavailable:
            return fail(isRetried ? localResponse : .noBackend)
        default:
            return handleRequestEvent(event)
        }
    }

    private mutating func whenAwaitingResponse(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .responseStarted:
            hasResponseStarted = true
            return []
        case .response(let traits, let progress):
            return handleResponseHead(traits, progress)
        case .invalidResponse(let httpError):
            return fail(.malformedResponse(httpError))
        case .backendEOF(let delivery):
            return retryOrFail(.backendLost, mayHaveBeenSeen: mayHaveBeenSeen(delivery, byReset: false))
        case .backendLost(let delivery):
            return retryOrFail(.backendLost, mayHaveBeenSeen: mayHaveBeenSeen(delivery, byReset: true))
        case .retry(let failure):
            precondition(canRetrySafely, "the request must be safe to retry")
            return retry(failure)
        case .declinedByBackend:
            return retry(.backendRefused(503))
        case .respondedLocally(let response):
            return fail(response)
        case .timeout(.responseHead):
            return fail(.responseTimeout)
        default:
            return handleRequestEvent(event)
        }
    }

    private mutating func whenResponding(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .responseBody:
            return .forwardResponseBody
        case .responseEnd(let isClean):
            return complete(backendIsClean: isClean)
        case .backendEOF:
            return responseFraming == .untilClose ? complete(backendIsClean: false) : truncate(.responseCutShort)
        case .backendLost, .timeout(.responseBody): return truncate(.responseCutShort)
        case .invalidResponse(let httpError): return truncate(.malformedResponse(httpError))
        default: return handleRequestEvent(event)
        }
    }

    private mutating func whenResponded(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .backendEOF, .backendLost, .responseEnd, .invalidResponse: advanceUpload(.lost)
        case .clientLost: finish(with: .abandon)
        default: handleRequestEvent(event)
        }
    }

    /// Handles the events of the client and its upload, which mean the same before, during and after the response.
    private mutating func handleRequestEvent(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .requestBody, .requestEnd:
            if case .requestEnd = event { input = .ended } else if awaitsContinue { input = .arriving }
            return phase == .connecting || upload.isDiscarding ? [] : .forwardRequestBody
        case .uploadProgress(let progress): return advanceUpload(progress)
        case .replayBufferDropped:
            isReplayable = false
            return []
        case .clientEOF:
            clientEnded = true
            return requestEnded ? [] : giveUp(.incompleteRequest)
        case .invalidRequest(let httpError): return giveUp(.malformedRequest(httpError))
        case .timeout(.request): return giveUp(.requestTimeout)
        case .timeout(.total): return giveUp(.totalTimeout)
        case .clientLost: return abandon(.clientGone)
        case .timeout(.clientWrite): return abandon(.clientTooSlow)
        case .unroutable, .respondedLocally, .servedFromCache, .unavailable, .connected, .connectFailed,
            .responseStarted, .response, .invalidResponse, .retry, .declinedByBackend, .responseBody, .responseEnd,
            .backendEOF, .backendLost, .timeout:
            preconditionFailure("\(event) in the phase \(phase)")
        }
    }

    private mutating func whenTunnel(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .clientEOF:
            clientEnded = true
            return backendEnded ? endTunnel(.closed) : .halfCloseBackend
        case .backendEOF:
            backendEnded = true
            return clientEnded ? endTunnel(.closed) : .halfCloseClient
        case .timeout(.tunnel):
            return endTunnel(.idleTimeout)
        case .clientLost, .timeout(.clientWrite): return abortTunnel(.clientReset)
        case .backendLost: return abortTunnel(.backendReset)
        case .replayBufferDropped:
            return []
        case .invalidRequest, .requestBody, .requestEnd, .unroutable, .respondedLocally, .servedFromCache, .unavailable,
            .connected, .connectFailed, .responseStarted, .response, .invalidResponse, .retry, .declinedByBackend,
            .responseBody, .responseEnd, .uploadProgress, .timeout:
            preconditionFailure("\(event) in a tunnel")
        }
    }

    // MARK: Transitions that several events share

    /// Retries the request if that is safe, and otherwise responds with the failure.
    ///
    /// A request that no backend can have seen may always be retried. Any other request is retried only if its method
    /// is idempotent (RFC 9110 section 9.2.2). That the connection came from the pool proves nothing, because the
    /// backend may have read the request before it closed. Nothing is retried after the first byte of a response.
    private mutating func retryOrFail(_ failure: LocalResponse, mayHaveBeenSeen: Bool) -> ExchangeActions {
        localResponse = failure
        let mayResend = !mayHaveBeenSeen || request.method.isIdempotent
        guard mayResend, !hasResponseStarted, isReplayable, resends < Self.maxResends else { return fail(failure) }
        if mayHaveBeenSeen { resends += 1 }
        return reconnect()
    }

    private mutating func retry(_ failure: LocalResponse) -> ExchangeActions {
        precondition(canRetry, "the request must be replayable")
        localResponse = failure
        hasResponseStarted = false
        resends += 1
        return reconnect()
    }

    private mutating func reconnect() -> ExchangeActions {
        isRetried = true
        upload.advance(.lost, input)
        phase = .connecting
        return [.discardBackend, .retry]
    }

    /// Returns whether a backend whose connection died may have read part of the request.
    ///
    /// A FIN acknowledges everything received before it, so a FIN that acknowledges nothing was sent before the request
    /// arrived. This is the usual race with a pooled connection. A reset proves less, because the backend's kernel may
    /// still have been delaying the ACK for bytes that the backend had read.
    private func mayHaveBeenSeen(_ delivery: RequestDeliveryProgress, byReset: Bool) -> Bool {
        switch delivery {
        case .unsent: false
        case .unacknowledged: byReset
        case .possiblyReceived: true
        }
    }

    /// Ends the exchange with an error response that the gateway generates itself. The client must not have been sent a
    /// final response head yet.
    private mutating func fail(_ failure: LocalResponse) -> ExchangeActions {
        localResponse = failure
        self.failure = failure
        return finish(with: [.respond, .end])
    }

    private mutating func finish(with actions: ExchangeActions) -> ExchangeActions {
        upload.end()
        phase = .finished
        return actions.contains(.poolBackend) ? actions : actions.union(.discardBackend)
    }

    /// Cancels the error response that the exchange has just decided on, so that a stale cached response can be served
    /// instead. Nothing may have been sent to the client yet.
    public mutating func serveCachedInstead() {
        failure = nil
        hasResponseStarted = true
        phase = .responding
    }

    private mutating func handleResponseHead(_ response: ResponseTraits, _ progress: UploadProgress?) -> ExchangeActions
    {
        hasResponseStarted = true
        if response.status == 101 { return switchProtocols() }
        guard !response.isInterim else {
            interimResponses += 1
            guard interimResponses <= Self.maxInterimResponses else {
                return fail(.malformedResponse(.tooManyInterimResponses))
            }
            let actions: ExchangeActions = request.version == .http10 ? [] : .forwardInterim
            guard response.status == 100, awaitsContinue else { return actions }
            input = .arriving
            return actions.union(.readRequestBody)
        }
        if let progress, confirmsUpload(response) {
            upload = .finishing(isBlocked: false)
            upload.advance(progress, input)
        }
        backendIntent = response.isPersistent ? .staysOpen : .closes
        responseFraming = response.framing
        phase = .responding
        return .forwardResponse
    }

    /// Handles a 101 response. It is valid only if the request asked for an upgrade and has been sent completely (RFC
    /// 9110 section 7.8).
    private mutating func switchProtocols() -> ExchangeActions {
        guard request.wantsUpgrade, requestEnded else { return fail(.malformedResponse(.unexpectedSwitch)) }
        phase = .tunnel
        return [.forwardResponse, .startTunnel]
    }

    /// Handles a complete response. Unless the upload goes on, this decides whether the backend connection is reused.
    private mutating func complete(backendIsClean: Bool) -> ExchangeActions {
        if upload.isFinishing, awaitsContinue { upload = .done }
        if upload.isFinishing || upload.isDiscarding {
            (phase, backendIntent) = (.responded, .readsUpload)
            return [.endResponse, .awaitUpload, upload.isDiscarding ? .readRequestBody : []]
        }
        let isReusable: Bool =
            backendIsClean && backendIntent == .staysOpen && requestEnded && responseFraming != .untilClose
        return finish(with: [isReusable ? .poolBackend : [], .endResponse, .end])
    }

    /// Ends the exchange in the way that suits how much of a response the client has been sent.
    private mutating func giveUp(_ failure: LocalResponse) -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse: fail(failure)
        case .responding, .flushing: truncate(failure)
        case .responded: finish(with: .end)
        case .tunnel, .finished: preconditionFailure("\(failure) in the phase \(phase)")
        }
    }

    /// Ends the exchange when a response that has already started cannot be completed.
    private mutating func truncate(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        return finish(with: .truncate)
    }

    /// Ends the exchange without sending anything more, because the client has disconnected or stopped reading.
    private mutating func abandon(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        return finish(with: .abandon)
    }

    /// Ends the exchange in whatever phase it is, because its virtual address moves to another node.
    public mutating func interruptForMove() -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse, .responding, .responded: giveUp(.addressMoved)
        case .flushing: abandon(.addressMoved)
        case .tunnel: endTunnel(.addressMoved)
        case .finished: []
        }
    }

    /// Like `interruptForMove`, for a client that is not reading and so cannot be told.
    public mutating func abandonForMove() -> ExchangeActions { abandon(.addressMoved) }

    /// Ends the exchange in whatever phase it is, because its client is no longer admitted.
    ///
    /// - Parameter hasTrailers: Whether a response that has started can still tell the client why it ends.
    public mutating func revokeAccess(hasTrailers: Bool) -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse: fail(.accessRevoked)
        case .responding where hasTrailers, .responded where hasTrailers: giveUp(.accessRevoked)
        case .responding, .responded, .flushing: abandon(.accessRevoked)
        case .tunnel: abortTunnel(.accessRevoked)
        case .finished: []
        }
    }

    private mutating func endTunnel(_ reason: TunnelEndReason) -> ExchangeActions {
        tunnelEnd = reason
        return finish(with: .end)
    }

    // MARK: Uploads

    public func confirmsUpload(_ response: ResponseTraits) -> Bool { response.status / 100 == 2 && upload != .none }

    public var hasOvertakenUpload: Bool { phase == .responding && upload.isFinishing }

    public var awaitsUpload: Bool { phase == .responded || upload == .sending(defersResponse: true) }

    /// A client that has its response may send its FIN while the end of its upload is still in the socket.
    public var outlivesClient: Bool { phase == .responded }

    /// Whether `awaitUpload` waits only for an HTTP/2 client, which may have given up and wait for RST_STREAM.
    public var awaitsSilentStream: Bool { request.version == .http2 && upload == .finishing(isBlocked: false) }

    /// The reason that logs give for the finished request, whose client may have seen only a success.
    public var loggedFailure: LocalResponse? { failure ?? (upload == .cut ? .incompleteRequest : nil) }

    /// Whether the response's head may keep the connection open for the rest of the body, because curl stops sending at
    /// `Connection: close`. A backend that closes has usually given up on the body.
    var mayInviteBody: Bool {
        input == .arriving && upload.isFinishing && request.version == .http11 && backendIntent == .staysOpen
    }

    mutating func inviteBody() { input = .invited }

    /// Returns whether an NTLM challenge waits for the upload. Forwarding it first would close both connections.
    public mutating func deferResponse(_ progress: UploadProgress) -> Bool {
        guard upload != .none, !awaitsContinue else { return false }
        upload = .sending(defersResponse: true)
        upload.advance(progress, input)
        return awaitsUpload
    }

    private mutating func advanceUpload(_ progress: UploadProgress) -> ExchangeActions {
        let previous: Upload = upload
        upload.advance(progress, input)
        guard phase == .responded else {
            return phase == .awaitingResponse && upload != previous ? .resumeResponse : []
        }
        if upload.isDiscarding, previous.isFinishing { return [.awaitUpload, .readRequestBody] }
        return upload == .cut || upload == .done ? finish(with: .end) : .awaitUpload
    }

    // MARK: Overload

    /// Handles an attempt that could not start, because the node may open no more backend connections.
    public mutating func handleConnectionLimit() -> ExchangeActions {
        retryOrFail(.overloaded(.backendConnections), mayHaveBeenSeen: false)
    }

    /// Ends the exchange in whatever phase it is, because the node needs its memory.
    public mutating func abortForMemory() -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse: fail(.overloaded(.memory))
        case .responding, .responded, .flushing: abandon(.overloaded(.memory))
        case .tunnel: abortTunnel(.overloaded)
        case .finished: []
        }
    }

    // MARK: Buffered bodies

    /// Postpones the `end` or `truncate` that the exchange has just decided on, because a part of the response is still
    /// buffered. Even a truncated response is delivered as far as it arrived, as it is without buffering.
    public mutating func startFlushing() {
        precondition(phase == .finished && hasResponseStarted, "only a response that has ended can be flushed")
        phase = .flushing
    }

    /// Ends the exchange once the whole buffer has been sent, and returns the postponed action.
    public mutating func finishFlushing() -> ExchangeActions {
        precondition(phase == .flushing, "the exchange is not flushing")
        phase = .finished
        return failure == nil ? .end : .truncate
    }

    /// Ends the exchange because one of its bodies cannot be stored or read back.
    public mutating func failBuffering() -> ExchangeActions { giveUp(.bufferUnavailable) }

    private mutating func whenFlushing(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .clientEOF: []
        case .clientLost: abandon(.clientGone)
        case .timeout(.clientWrite): abandon(.clientTooSlow)
        case .invalidRequest, .requestBody, .requestEnd, .replayBufferDropped, .unroutable, .respondedLocally,
            .servedFromCache, .unavailable, .connected, .connectFailed, .responseStarted, .response, .invalidResponse,
            .responseBody, .responseEnd, .backendEOF, .backendLost, .retry, .declinedByBackend, .uploadProgress,
            .timeout:
            preconditionFailure("\(event) while flushing")
        }
    }

    /// Handles an HTTP/2 backend that has reset the request's stream, and may have processed the request.
    public mutating func handleStreamReset(_ code: HTTP2ErrorCode) -> ExchangeActions {
        switch phase {
        case .awaitingResponse: retryOrFail(.streamReset(code), mayHaveBeenSeen: true)
        case .responding: truncate(.streamReset(code))
        case .responded, .tunnel: handle(.backendLost(.possiblyReceived))
        case .connecting, .flushing, .finished: preconditionFailure("no stream is in use in the phase \(phase)")
        }
    }

    // MARK: TCP connections

    /// An exchange for a TCP connection, which becomes a tunnel as soon as a backend accepts it.
    public static var forTCP: Exchange {
        var exchange = Exchange(RequestTraits())
        exchange.isTCP = true
        return exchange
    }

    /// Ends a tunnel, or the attempts to open one, and resets both connections.
    public mutating func abortTunnel(_ reason: TunnelEndReason) -> ExchangeActions {
        tunnelEnd = reason
        return finish(with: .abandon)
    }

    /// The reason why a finished exchange for a TCP connection ended.
    public var tunnelEndReason: TunnelEndReason {
        if let tunnelEnd { return tunnelEnd }
        return switch failure {
        case .noBackend: .noBackend
        case .overloaded: .overloaded
        case .queueFull: .queueFull
        case .queueTimeout: .queueTimeout
        case .addressMoved: .addressMoved
        case .accessRevoked: .accessRevoked
        case .clientGone: .clientReset
        default: .connectFailed
        }
    }
}
