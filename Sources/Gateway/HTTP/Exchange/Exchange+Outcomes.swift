/// The state transitions of a request's exchange that several events share, such as retrying, failing and completing.
extension Exchange {
    /// Retries the request if that is safe, and otherwise responds with the failure.
    ///
    /// A request that no backend can have seen may always be retried. Any other request is retried only if its method
    /// is idempotent (RFC 9110 section 9.2.2). That the connection came from the pool proves nothing, because the
    /// backend may have read the request before it closed. Nothing is retried after the first byte of a response.
    mutating func retryOrFail(_ failure: LocalResponse, mayHaveBeenSeen: Bool) -> ExchangeActions {
        localResponse = failure
        let mayResend = !mayHaveBeenSeen || request.method.isIdempotent
        guard mayResend, !hasResponseStarted, isReplayable, resends < Self.maxResends else { return fail(failure) }
        isRetried = true
        if mayHaveBeenSeen { resends += 1 }
        phase = .connecting
        return [.discardBackend, .retry]
    }

    mutating func retry(_ failure: LocalResponse) -> ExchangeActions {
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
    func mayHaveBeenSeen(_ delivery: RequestDeliveryProgress, byReset: Bool) -> Bool {
        switch delivery {
        case .unsent: false
        case .unacknowledged: byReset
        case .possiblyReceived: true
        }
    }

    /// Ends the exchange with an error response that the gateway generates itself. The client must not have been sent a
    /// final response head yet.
    mutating func fail(_ failure: LocalResponse) -> ExchangeActions {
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

    mutating func handleResponseHead(_ response: ResponseTraits) -> ExchangeActions {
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
    mutating func complete(backendIsClean: Bool) -> ExchangeActions {
        let backendAction: ExchangeActions =
            backendIsClean && isBackendPersistent && requestEnded && responseFraming != .untilClose
            ? .poolBackend : .discardBackend
        phase = .finished
        return [backendAction, .endResponse, .end]
    }

    /// Ends the exchange when a response that has already started cannot be completed.
    mutating func truncate(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        phase = .finished
        return [.discardBackend, .truncate]
    }

    /// Ends the exchange without sending anything more, because the client has disconnected or stopped reading.
    mutating func abandon(_ failure: LocalResponse) -> ExchangeActions {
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

    mutating func endTunnel(_ reason: TunnelEndReason) -> ExchangeActions {
        tunnelEnd = reason
        phase = .finished
        return [.discardBackend, .end]
    }
}
