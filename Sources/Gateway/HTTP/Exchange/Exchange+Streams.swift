extension Exchange {
    /// Handles an HTTP/2 backend that has reset the request's stream, and may have processed the request.
    public mutating func handleStreamReset(_ code: HTTP2ErrorCode) -> ExchangeActions {
        switch phase {
        case .awaitingResponse: retryOrFail(.streamReset(code), mayHaveBeenSeen: true)
        case .responding: truncate(.streamReset(code))
        case .tunnel: handle(.backendLost(.possiblyReceived))
        case .connecting, .flushing, .finished: preconditionFailure("no stream is in use in the phase \(phase)")
        }
    }
}
