/// Decisions that several events share.
extension Exchange {
    /// Tries a backend again where the request may be sent again; answers for the failure where it may not.
    ///
    /// A request that no backend can have seen may always be repeated, any other one only when its method is
    /// idempotent (RFC 9110 section 9.2.2). That a connection came from the pool proves nothing: a backend may
    /// have read the request before it closed. After the first byte of a response nothing is repeated.
    mutating func retryOrFail(_ failure: ExchangeAnswer, wasSeen: Bool) -> ExchangeActions {
        answer = failure
        let mayRepeat = !wasSeen || request.method.isIdempotent
        guard mayRepeat, !replied, requestKept, repetitions < Self.maximumRepetitions else { return fail(failure) }
        isRetried = true
        if wasSeen { repetitions += 1 }
        phase = .connecting
        return [.discardUpstream, .retry]
    }

    mutating func tryAgain(_ failure: ExchangeAnswer) -> ExchangeActions {
        precondition(canTryAgain, "a request that can be sent again")
        answer = failure
        replied = false
        isRetried = true
        repetitions += 1
        phase = .connecting
        return [.discardUpstream, .retry]
    }

    /// Whether a backend whose connection died can have read a part of the request.
    ///
    /// A FIN acknowledges all that came before it, so one that acknowledges nothing was sent before the request
    /// came in: the usual race with a pooled connection. A reset tells less, since the receiver's kernel may still
    /// be delaying its acknowledgement of bytes that the backend has read.
    func wasSeen(_ delivery: Delivery, byReset: Bool) -> Bool {
        switch delivery {
        case .unsent: false
        case .unacknowledged: byReset
        case .possible: true
        }
    }

    /// Answers the client ourselves. No final response head went to it yet.
    mutating func fail(_ failure: ExchangeAnswer) -> ExchangeActions {
        answer = failure
        self.failure = failure
        phase = .over
        return [.discardUpstream, .respond, .end]
    }

    /// An answer that was kept takes the place of the failure that has just been decided on. Nothing was sent yet.
    mutating func standIn() {
        failure = nil
        replied = true
        phase = .replying
    }

    /// Takes a response head, RFC 9110 section 15.2 for the interim ones.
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

    /// 101 counts only as the consent to an upgrade that was asked for, after the whole request: RFC 9110 section 7.8.
    private mutating func switchProtocols() -> ExchangeActions {
        guard request.wantsUpgrade, requestEnded else { return fail(.backendFaulty(.unexpectedSwitch)) }
        phase = .tunnel
        return [.forwardResponse, .startTunnel]
    }

    /// The response is complete.
    mutating func complete(upstreamIsClean: Bool) -> ExchangeActions {
        let upstream: ExchangeActions =
            upstreamIsClean && responsePersists && requestEnded && responseFraming != .untilClose
            ? .keepUpstream : .discardUpstream
        phase = .over
        return [upstream, .endResponse, .end]
    }

    /// The response can not be completed.
    mutating func cutShort(_ failure: ExchangeAnswer) -> ExchangeActions {
        self.failure = failure
        phase = .over
        return [.discardUpstream, .cutShort]
    }

    /// The client is gone, or as good as that.
    mutating func abandon(_ failure: ExchangeAnswer) -> ExchangeActions {
        self.failure = failure
        phase = .over
        return [.discardUpstream, .abandon]
    }

    mutating func endTunnel() -> ExchangeActions {
        phase = .over
        return [.discardUpstream, .end]
    }
}
