import HTTP

/// The outcome of one step in the processing of a request.
enum StepResult {
    /// The request continues with the next step, or goes to a backend after the last one.
    case next
    /// The request waits until the holder of this handle resumes it, and then runs through the steps again.
    case suspend(SuspendedRequest)
    /// The gateway responds itself, with the response that this event causes.
    case respond(ExchangeEvent)

    @inline(__always)
    var isNext: Bool {
        if case .next = self { true } else { false }
    }

    @inline(__always)
    static func respond(with response: LocalResponse) -> StepResult { .respond(.respondedLocally(response)) }
}

/// A request head as the steps see it. Its fields are in the worker's `FieldTable`.
struct ParsedRequest {
    let head: RequestHead
    /// The received bytes to which the offsets in `head` refer.
    var bytes: UnsafeRawBufferPointer
    /// The forwarding field that is trusted from the client's peer, or nil if that is not a trusted proxy.
    let trustedField: ClientAddressField?
    let trace: RequestTrace
}

/// The state that the steps keep in a request, so that steps which have already decided are skipped when it resumes.
struct StepState {
    struct RateLimits {
        /// The number of the route's rate limits that have admitted the request.
        var passed: UInt8 = 0
        /// The decision of the next rate limit, if the request was suspended to wait for it.
        var decision = RateLimitDecision.unknown
        /// The key under which a concurrency limit counts this request until it ends, or 0 for none.
        var concurrencyKey: UInt64 = 0
    }

    /// The ID of the current suspension (see `SuspendedRequest`), or 0 if the request is not suspended.
    var suspensionID: UInt64 = 0
    /// The encoded `RequestVariables` that the route's templates use.
    var variablesBuffer = PooledBuffer.none
    var authentication = AuthenticationState()
    var rateLimits = RateLimits()
}
