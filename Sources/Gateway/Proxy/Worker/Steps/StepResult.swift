import HTTP
import Posix

/// The outcome of one step in the processing of a request.
enum StepResult {
    /// The request continues with the route's next policy step, or goes to a backend after the last one.
    case next
    /// The request is suspended until it is resumed with this handle, and then runs through the route's policy steps
    /// again.
    case suspend(SuspendedRequestHandle)
    /// The gateway responds itself instead of forwarding the request. The event determines the response.
    case respond(ExchangeEvent)
    /// The client gets the file that the request's `FileContext` describes.
    case sendFile

    @inline(__always)
    var isNext: Bool {
        if case .next = self { true } else { false }
    }

    @inline(__always)
    static func respond(with response: LocalResponse) -> StepResult { .respond(.respondedLocally(response)) }
}

/// A parsed request head, as the route's policy steps get it. Its header fields are in the worker's `HeaderFieldTable`.
struct ParsedRequest {
    var head: RequestHead
    /// The received bytes to which the offsets in `head` refer.
    var bytes: UnsafeRawBufferPointer
    /// The header field, such as `X-Forwarded-For`, from which the client's address is taken, or nil if the connection
    /// is not from a trusted proxy.
    let trustedField: ClientAddressField?
    let trace: RequestTraceContext
}

/// The per-request state of the route's policy steps, such as authentication and rate limits, so that those which have
/// already decided are skipped when a suspended request resumes.
struct StepState {
    struct RateLimits {
        /// How many requests a limit admits in the given time, for the `RateLimit` field of the response.
        struct Remainder {
            var time: Nanoseconds
            var requests: UInt32
            /// The index of the limit among those of the route.
            var rule: UInt8
        }
        /// The number of the route's rate limits that have admitted the request.
        var passed: UInt8 = 0
        /// The decision of the next rate limit, if the request was suspended to wait for it.
        var decision = RateLimitDecision.unknown
        /// The key under which a concurrency limit counts this request until it ends, or 0 for none.
        var concurrencyKey: UInt64 = 0
        var remainder: Remainder?
    }

    /// The ID of the current suspension (see `SuspendedRequestHandle`), or 0 if the request is not suspended.
    var suspensionID: UInt64 = 0
    /// The encoded `RequestVariables` that the route's templates use.
    var variablesBuffer = PooledBuffer.none
    /// The ID that a split has given to a client without its cookie, which the response must set.
    var newSplitID: UInt64?
    var authentication = AuthenticationState()
    var rateLimits = RateLimits()
    var hasFileContext = false
}
