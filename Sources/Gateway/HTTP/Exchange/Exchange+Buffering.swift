/// The transitions of an exchange whose bodies are buffered.
extension Exchange {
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

    mutating func whenFlushing(_ event: ExchangeEvent) -> ExchangeActions {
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
}
