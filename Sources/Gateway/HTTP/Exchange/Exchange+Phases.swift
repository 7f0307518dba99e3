/// The transition table of an exchange, with one function per phase. Shared transitions are in
/// `Exchange+Outcomes.swift`.
extension Exchange {

    mutating func whenConnecting(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .connected:
            phase = .awaiting
            return .forwardRequest
        case .connectFailed, .upstreamEnd, .upstreamLost:
            return retryOrFail(.backendUnreachable, wasSeen: false)
        case .timeout(.connect):
            return retryOrFail(.connectTimeout, wasSeen: false)
        case .unroutable:
            return fail(.noRoute)
        case .answered(let answer):
            return fail(answer)
        case .stored:
            replied = true
            phase = .replying
            return []
        case .unavailable:
            return fail(isRetried ? answer : .noBackend)
        case .requestBody:
            return []
        case .requestEnd:
            requestEnded = true
            return []
        case .invalidRequest, .requestNotKept, .clientEnd, .clientLost, .timeout(.request), .timeout(.clientWrite),
            .timeout(.total):
            return beforeReply(event)
        case .responseStarted, .response, .invalidResponse, .tryAgain, .declined, .responseBody, .responseEnd, .timeout:
            preconditionFailure("\(event) while connecting")
        }
    }

    mutating func whenAwaiting(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .requestBody:
            return .forwardRequestBody
        case .requestEnd:
            requestEnded = true
            return .forwardRequestBody
        case .responseStarted:
            replied = true
            return []
        case .response(let traits):
            return receive(traits)
        case .invalidResponse(let fault):
            return fail(.backendFaulty(fault))
        case .upstreamEnd(let delivery):
            return retryOrFail(.backendLost, wasSeen: wasSeen(delivery, byReset: false))
        case .upstreamLost(let delivery):
            return retryOrFail(.backendLost, wasSeen: wasSeen(delivery, byReset: true))
        case .tryAgain(let failure):
            precondition(mayTryAgain, "the request must be safe to retry")
            return tryAgain(failure)
        case .declined:
            return tryAgain(.backendRefused(503))
        case .answered(let answer):
            return fail(answer)
        case .timeout(.responseHead):
            return fail(.responseTimeout)
        case .invalidRequest, .requestNotKept, .clientEnd, .clientLost, .timeout(.request), .timeout(.clientWrite),
            .timeout(.total):
            return beforeReply(event)
        case .unroutable, .stored, .unavailable, .connected, .connectFailed, .responseBody, .responseEnd, .timeout:
            preconditionFailure("\(event) while awaiting a response")
        }
    }

    /// Handles the client-side events, and the events that concern neither side, that occur before the client gets a
    /// response head.
    private mutating func beforeReply(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .invalidRequest(let fault):
            return fail(.faultyRequest(fault))
        case .requestNotKept:
            requestKept = false
            return []
        case .clientEnd:
            clientEnded = true
            return requestEnded ? [] : fail(.incompleteRequest)
        case .clientLost: return abandon(.clientGone)
        case .timeout(.clientWrite): return abandon(.clientTooSlow)
        case .timeout(.request):
            return fail(.requestTimeout)
        case .timeout(.total):
            return fail(.totalTimeout)
        case .requestBody, .requestEnd, .unroutable, .answered, .stored, .unavailable, .connected, .connectFailed,
            .responseStarted, .response, .invalidResponse, .tryAgain, .declined, .responseBody, .responseEnd,
            .upstreamEnd,
            .upstreamLost, .timeout:
            preconditionFailure("\(event) is not a client-side event")
        }
    }

    mutating func whenReplying(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .responseBody:
            return .forwardResponseBody
        case .responseEnd(let isClean):
            return complete(upstreamIsClean: isClean)
        case .upstreamEnd:
            return responseFraming == .untilClose ? complete(upstreamIsClean: false) : cutShort(.responseCutShort)
        case .upstreamLost, .timeout(.responseBody): return cutShort(.responseCutShort)
        case .invalidResponse(let fault): return cutShort(.backendFaulty(fault))
        case .invalidRequest(let fault): return cutShort(.faultyRequest(fault))
        case .timeout(.request): return cutShort(.requestTimeout)
        case .timeout(.total): return cutShort(.totalTimeout)
        case .requestBody:
            return .forwardRequestBody
        case .requestEnd:
            requestEnded = true
            return .forwardRequestBody
        case .clientEnd: return requestEnded ? [] : cutShort(.incompleteRequest)
        case .clientLost: return abandon(.clientGone)
        case .timeout(.clientWrite): return abandon(.clientTooSlow)
        case .requestNotKept:
            return []
        case .unroutable, .answered, .stored, .unavailable, .connected, .connectFailed, .responseStarted, .response,
            .tryAgain, .declined, .timeout:
            preconditionFailure("\(event) while responding")
        }
    }

    mutating func whenTunnel(_ event: ExchangeEvent) -> ExchangeActions {
        switch event {
        case .clientEnd:
            clientEnded = true
            return upstreamEnded ? endTunnel() : .halfCloseUpstream
        case .upstreamEnd:
            upstreamEnded = true
            return clientEnded ? endTunnel() : .halfCloseClient
        case .timeout(.tunnel):
            return endTunnel()
        case .clientLost, .upstreamLost, .timeout(.clientWrite):
            phase = .over
            return [.discardUpstream, .abandon]
        case .requestNotKept:
            return []
        case .invalidRequest, .requestBody, .requestEnd, .unroutable, .answered, .stored, .unavailable, .connected,
            .connectFailed, .responseStarted, .response, .invalidResponse, .tryAgain, .declined, .responseBody,
            .responseEnd,
            .timeout:
            preconditionFailure("\(event) in a tunnel")
        }
    }
}
