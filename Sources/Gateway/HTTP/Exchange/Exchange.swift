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
    public internal(set) var requestEnded: Bool
    /// True while all request bytes sent so far are still buffered, so that the request can be sent again.
    var isReplayable = true
    /// True once any byte of a response has arrived. It is never true while connecting, and always true once the client
    /// has a response head.
    var hasResponseStarted = false
    public internal(set) var isRetried = false
    /// The number of retries after attempts that a backend may have seen, at most `maxResends`.
    var resends: UInt8 = 0
    public internal(set) var interimResponses: UInt8 = 0
    var isBackendPersistent = false
    var responseFraming = BodyFraming.none
    /// True once the client has half-closed its connection and will send nothing more.
    public internal(set) var clientEnded = false
    /// True once the backend has sent a FIN. It is tracked only for tunnels.
    public internal(set) var backendEnded = false
    /// True if there is no HTTP request, because the client's listener forwards TCP.
    public internal(set) var isTCP = false
    var tunnelEnd: TunnelEndReason?

    /// The gateway-generated response to send to the client on the `respond` action. Between retries it holds the error
    /// of the latest attempt.
    public internal(set) var localResponse = LocalResponse.noBackend

    /// The reason why the client gets no complete response from a backend. It is nil until the exchange is flushing or
    /// has finished.
    public internal(set) var failure: LocalResponse?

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
}
