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
        /// The protocol was switched, and bytes are relayed in both directions.
        case tunnel
        /// The backend has been released, and the buffered rest of its response is being sent to the client.
        case flushing
        case finished
    }

    public var phase = Phase.connecting
    /// The request's method, version and framing, or those of a plain GET if its head could not be parsed.
    public let request: RequestTraits
    /// True once the whole request has been read from the client. This is always true in a tunnel.
    public private(set) var requestEnded: Bool
    /// True while all request bytes sent so far are still buffered, so that the request can be sent again.
    private var isReplayable = true
    /// True once any byte of a response has arrived. It is never true while connecting, and always true once the client
    /// has a response head.
    private var hasResponseStarted = false
    public private(set) var isRetried = false
    /// The number of retries after attempts that a backend may have seen, at most `maxResends`.
    private var resends: UInt8 = 0
    public private(set) var interimResponses: UInt8 = 0
    private var isBackendPersistent = false
    private var responseFraming = BodyFraming.none
    /// True once the client has been sent the whole response, and only the request's body is still being forwarded.
    public private(set) var isFinishingUpload: Bool = false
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
        requestEnded = request.framing.isEmpty
    }

    /// An exchange for a request whose head is malformed or never arrived, and which therefore needs a local error
    /// response.
    public static var forUnparsedHead: Exchange {
        var exchange = Exchange(RequestTraits())
        exchange.requestEnded = false
        return exchange
    }

    public var isTunnel: Bool { phase == .tunnel }
    public var isFinished: Bool { phase == .finished }
    /// Whether the exchange has succeeded with a backend that closes the connection after it.
    public var isBackendClosing: Bool {
        (isFinished || phase == .flushing) && failure == nil && tunnelEnd == nil && requestEnded && !isBackendPersistent
            && !isFinishingUpload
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
        case .connecting, .awaitingResponse, .responding, .flushing:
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
        case .requestBody:
            return []
        case .requestEnd:
            requestEnded = true
            return []
        case .invalidRequest, .replayBufferDropped, .clientEOF, .clientLost, .timeout(.request), .timeout(.clientWrite),
            .timeout(.total):
            return handleBeforeResponse(event)
        case .responseStarted, .response, .invalidResponse, .retry, .declinedByBackend, .responseBody, .responseEnd,
            .timeout:
            preconditionFailure("\(event) while connecting")
        }
    }

    private mutating func whenAwaitingResponse(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .requestBody:
            return .forwardRequestBody
        case .requestEnd:
            requestEnded = true
            return .forwardRequestBody
        case .responseStarted:
            hasResponseStarted = true
            return []
        case .response(let traits):
            return handleResponseHead(traits)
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
        case .invalidRequest, .replayBufferDropped, .clientEOF, .clientLost, .timeout(.request), .timeout(.clientWrite),
            .timeout(.total):
            return handleBeforeResponse(event)
        case .unroutable, .servedFromCache, .unavailable, .connected, .connectFailed, .responseBody, .responseEnd,
            .timeout:
            preconditionFailure("\(event) while awaiting a response")
        }
    }

    /// Handles events that do not come from the backend, such as client disconnects and timeouts, while the client has
    /// not been sent a response head.
    private mutating func handleBeforeResponse(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .invalidRequest(let httpError):
            return fail(.malformedRequest(httpError))
        case .replayBufferDropped:
            isReplayable = false
            return []
        case .clientEOF:
            clientEnded = true
            return requestEnded ? [] : fail(.incompleteRequest)
        case .clientLost: return abandon(.clientGone)
        case .timeout(.clientWrite): return abandon(.clientTooSlow)
        case .timeout(.request):
            return fail(.requestTimeout)
        case .timeout(.total):
            return fail(.totalTimeout)
        case .requestBody, .requestEnd, .unroutable, .respondedLocally, .servedFromCache, .unavailable, .connected,
            .connectFailed,
            .responseStarted, .response, .invalidResponse, .retry, .declinedByBackend, .responseBody, .responseEnd,
            .backendEOF,
            .backendLost, .timeout:
            preconditionFailure("\(event) is not a client-side event")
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
        case .invalidRequest(let httpError): return truncate(.malformedRequest(httpError))
        case .timeout(.request): return truncate(.requestTimeout)
        case .timeout(.total): return truncate(.totalTimeout)
        case .requestBody:
            return .forwardRequestBody
        case .requestEnd:
            requestEnded = true
            return .forwardRequestBody
        case .clientEOF: return requestEnded ? [] : truncate(.incompleteRequest)
        case .clientLost where isFinishingUpload:
            phase = .finished
            return [.discardBackend, .endResponse, .abandon]
        case .clientLost: return abandon(.clientGone)
        case .timeout(.clientWrite): return abandon(.clientTooSlow)
        case .replayBufferDropped:
            return []
        case .unroutable, .respondedLocally, .servedFromCache, .unavailable, .connected, .connectFailed,
            .responseStarted, .response,
            .retry, .declinedByBackend, .timeout:
            preconditionFailure("\(event) while responding")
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
            .connected,
            .connectFailed, .responseStarted, .response, .invalidResponse, .retry, .declinedByBackend, .responseBody,
            .responseEnd,
            .timeout:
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
        isRetried = true
        if mayHaveBeenSeen { resends += 1 }
        phase = .connecting
        return [.discardBackend, .retry]
    }

    private mutating func retry(_ failure: LocalResponse) -> ExchangeActions {
        precondition(canRetry, "the request must be replayable")
        localResponse = failure
        hasResponseStarted = false
        isRetried = true
        resends += 1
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
        phase = .finished
        return [.discardBackend, .respond, .end]
    }

    /// Cancels the error response that the exchange has just decided on, so that a stale cached response can be served
    /// instead. Nothing may have been sent to the client yet.
    public mutating func serveCachedInstead() {
        failure = nil
        hasResponseStarted = true
        phase = .responding
    }

    private mutating func handleResponseHead(_ response: ResponseTraits) -> ExchangeActions {
        hasResponseStarted = true
        if response.status == 101 { return switchProtocols() }
        guard !response.isInterim else {
            interimResponses += 1
            guard interimResponses <= Self.maxInterimResponses else {
                return fail(.malformedResponse(.tooManyInterimResponses))
            }
            return request.version == .http10 ? [] : .forwardInterim
        }
        isBackendPersistent = response.isPersistent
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

    /// Ends the exchange after a complete response, and decides whether the backend connection can be reused.
    private mutating func complete(backendIsClean: Bool) -> ExchangeActions {
        let backendAction: ExchangeActions =
            backendIsClean && isBackendPersistent && requestEnded && responseFraming != .untilClose
            ? .poolBackend : .discardBackend
        phase = .finished
        return [backendAction, .endResponse, .end]
    }

    /// Keeps forwarding the request's body after a complete response, until `responseEnd` is reported. Nothing that
    /// happens to the body can fail the response any more.
    public mutating func finishUploadFirst() {
        precondition(phase == .responding, "only a forwarded response can be complete")
        isFinishingUpload = true
    }

    /// Ends the exchange when a response that has already started cannot be completed.
    private mutating func truncate(_ failure: LocalResponse) -> ExchangeActions {
        if isFinishingUpload { return complete(backendIsClean: false) }
        self.failure = failure
        phase = .finished
        return [.discardBackend, .truncate]
    }

    /// Ends the exchange without sending anything more, because the client has disconnected or stopped reading.
    private mutating func abandon(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        phase = .finished
        return [.discardBackend, .abandon]
    }

    /// Ends the exchange in whatever phase it is, because its virtual address moves to another node.
    public mutating func interruptForMove() -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse: fail(.addressMoved)
        case .responding: truncate(.addressMoved)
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
        case .responding where hasTrailers: truncate(.accessRevoked)
        case .responding, .flushing: abandon(.accessRevoked)
        case .tunnel: abortTunnel(.accessRevoked)
        case .finished: []
        }
    }

    private mutating func endTunnel(_ reason: TunnelEndReason) -> ExchangeActions {
        tunnelEnd = reason
        phase = .finished
        return [.discardBackend, .end]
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
        case .responding, .flushing: abandon(.overloaded(.memory))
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
    public mutating func failBuffering() -> ExchangeActions {
        switch phase {
        case .connecting, .awaitingResponse: fail(.bufferUnavailable)
        case .responding, .flushing: truncate(.bufferUnavailable)
        case .tunnel, .finished: preconditionFailure("nothing is buffered in the phase \(phase)")
        }
    }

    private mutating func whenFlushing(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .clientEOF: []
        case .clientLost: abandon(.clientGone)
        case .timeout(.clientWrite): abandon(.clientTooSlow)
        case .invalidRequest, .requestBody, .requestEnd, .replayBufferDropped, .unroutable, .respondedLocally,
            .servedFromCache, .unavailable, .connected, .connectFailed, .responseStarted, .response, .invalidResponse,
            .responseBody, .responseEnd, .backendEOF, .backendLost, .retry, .declinedByBackend, .timeout:
            preconditionFailure("\(event) while flushing")
        }
    }

    /// Handles an HTTP/2 backend that has reset the request's stream, and may have processed the request.
    public mutating func handleStreamReset(_ code: HTTP2ErrorCode) -> ExchangeActions {
        switch phase {
        case .awaitingResponse: retryOrFail(.streamReset(code), mayHaveBeenSeen: true)
        case .responding: truncate(.streamReset(code))
        case .tunnel: handle(.backendLost(.possiblyReceived))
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
        phase = .finished
        return [.discardBackend, .abandon]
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
