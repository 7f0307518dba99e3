/// The transition table of an exchange, with one function per phase. Shared transitions are in
/// `Exchange+Outcomes.swift`.
extension Exchange {

    mutating func whenConnecting(_ event: ExchangeEvent) -> ExchangeActions {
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

    mutating func whenAwaitingResponse(_ event: ExchangeEvent) -> ExchangeActions {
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

    mutating func whenResponding(_ event: ExchangeEvent) -> ExchangeActions {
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

    mutating func whenTunnel(_ event: ExchangeEvent) -> ExchangeActions {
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
}
