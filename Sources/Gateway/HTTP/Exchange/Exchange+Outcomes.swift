/// State transitions that several events share.
extension Exchange {
    /// Retries the request if that is safe, and otherwise responds with the failure.
    ///
    /// A request that no backend can have seen may always be retried. Any other request is retried only if its method
    /// is idempotent (RFC 9110 section 9.2.2). That the connection came from the pool proves nothing, because the
    /// backend may have read the request before it closed. Nothing is retried after the first byte of a response.
    mutating func retryOrFail(_ failure: LocalResponse, wasSeen: Bool) -> ExchangeActions {
        answer = failure
        let mayRepeat = !wasSeen || request.method.isIdempotent
        guard mayRepeat, !replied, requestKept, repetitions < Self.maximumRepetitions else { return fail(failure) }
        isRetried = true
        if wasSeen { repetitions += 1 }
        phase = .connecting
        return [.discardUpstream, .retry]
    }

    mutating func tryAgain(_ failure: LocalResponse) -> ExchangeActions {
        precondition(canTryAgain, "the request must be replayable")
        answer = failure
        replied = false
        isRetried = true
        repetitions += 1
        phase = .connecting
        return [.discardUpstream, .retry]
    }

    /// Returns whether a backend whose connection died may have read part of the request.
    ///
    /// A FIN acknowledges everything received before it, so a FIN that acknowledges nothing was sent before the request
    /// arrived. This is the usual race with a pooled connection. A reset proves less, because the backend's kernel may
    /// still have been delaying the ACK for bytes that the backend had read.
    func wasSeen(_ delivery: RequestDelivery, byReset: Bool) -> Bool {
        switch delivery {
        case .unsent: false
        case .unacknowledged: byReset
        case .possible: true
        }
    }

    /// Ends the exchange with a local response. The client must not have been sent a final response head yet.
    mutating func fail(_ failure: LocalResponse) -> ExchangeActions {
        answer = failure
        self.failure = failure
        phase = .over
        return [.discardUpstream, .respond, .end]
    }

    /// Replaces the failure that was just decided with a stale cached response. Nothing has been sent to the client
    /// yet.
    mutating func standIn() {
        failure = nil
        replied = true
        phase = .replying
    }

    mutating func receive(_ response: ResponseTraits) -> ExchangeActions {
        replied = true
        if response.status == 101 { return switchProtocols() }
        guard !response.isInterim else {
            interimResponses += 1
            guard interimResponses <= Self.maximumInterimResponses else {
                return fail(.backendFaulty(.tooManyInterimResponses))
            }
            return request.version == .http10 ? [] : .forwardInterim
        }
        responsePersists = response.isPersistent
        responseFraming = response.framing
        phase = .replying
        return .forwardResponse
    }

    /// Handles a 101 response. It is valid only if the request asked for an upgrade and has been sent completely (RFC
    /// 9110 section 7.8).
    private mutating func switchProtocols() -> ExchangeActions {
        guard request.wantsUpgrade, requestEnded else { return fail(.backendFaulty(.unexpectedSwitch)) }
        phase = .tunnel
        return [.forwardResponse, .startTunnel]
    }

    /// Ends the exchange after a complete response, and decides whether the backend connection can be reused.
    mutating func complete(upstreamIsClean: Bool) -> ExchangeActions {
        let upstream: ExchangeActions =
            upstreamIsClean && responsePersists && requestEnded && responseFraming != .untilClose
            ? .keepUpstream : .discardUpstream
        phase = .over
        return [upstream, .endResponse, .end]
    }

    /// Ends the exchange when a response that has already started cannot be completed.
    mutating func cutShort(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        phase = .over
        return [.discardUpstream, .cutShort]
    }

    /// Ends the exchange without sending anything more, because the client has disconnected or stopped reading.
    mutating func abandon(_ failure: LocalResponse) -> ExchangeActions {
        self.failure = failure
        phase = .over
        return [.discardUpstream, .abandon]
    }

    mutating func endTunnel() -> ExchangeActions {
        phase = .over
        return [.discardUpstream, .end]
    }
}
