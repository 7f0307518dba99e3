/// The reason why a request got no complete response from a backend, as reported in the access log and metrics.
public enum RequestFailureReason: Int, Hashable, Sendable, CaseIterable {
    case faultyRequest, incompleteRequest, requestTimeout, noRoute, tooManyConnections
    case noBackend, tooManyWaiting, waitedTooLong
    case connectFailed, connectTimeout, closedWithoutResponse, invalidResponse, refusedByBackends, responseTimeout
    case responseCutShort, totalTimeout
    case clientGone, clientTooSlow
    case addressRefused, originRefused
    case rateLimited
    case fileUnavailable
    case unauthenticated, consumerRefused
    case unverifiable
    case ambiguousRequest
    case bufferUnavailable
    case streamReset
    case addressMoved
    case overloaded

    public var name: StaticString {
        switch self {
        case .faultyRequest: "faulty-request"
        case .incompleteRequest: "incomplete-request"
        case .requestTimeout: "request-timeout"
        case .noRoute: "no-route"
        case .tooManyConnections: "too-many-connections"
        case .noBackend: "no-backend"
        case .tooManyWaiting: "too-many-waiting"
        case .waitedTooLong: "waited-too-long"
        case .connectFailed: "connect-failed"
        case .connectTimeout: "connect-timeout"
        case .closedWithoutResponse: "closed-without-response"
        case .invalidResponse: "invalid-response"
        case .refusedByBackends: "refused-by-backends"
        case .responseTimeout: "response-timeout"
        case .responseCutShort: "response-cut-short"
        case .totalTimeout: "total-timeout"
        case .clientGone: "client-gone"
        case .clientTooSlow: "client-too-slow"
        case .addressRefused: "address-refused"
        case .originRefused: "origin-refused"
        case .rateLimited: "rate-limited"
        case .fileUnavailable: "file-unavailable"
        case .unauthenticated: "unauthenticated"
        case .consumerRefused: "consumer-refused"
        case .unverifiable: "unverifiable"
        case .ambiguousRequest: "ambiguous-request"
        case .bufferUnavailable: "buffer-unavailable"
        case .streamReset: "stream-reset"
        case .addressMoved: "address-moved"
        case .overloaded: "overloaded"
        }
    }

    /// True if the failed request spent its time waiting for a backend, so that its duration belongs in the latency
    /// histogram.
    public var reflectsBackendLatency: Bool {
        self == .responseTimeout || self == .totalTimeout || self == .refusedByBackends
    }

    /// Says on which side the cause of a failure lies.
    public enum Kind: Equatable, Sendable {
        /// The gateway refused the request, because it is invalid or a rule forbids it.
        case refused
        /// The upstream gave no complete response.
        case upstream
        /// The gateway lacks something that it needs for the request, such as disk space or an issuer's keys.
        case gateway
        /// The request was cut off by its client or by a planned move.
        case aborted
    }

    public var kind: Kind {
        switch self {
        case .faultyRequest, .incompleteRequest, .requestTimeout, .noRoute, .tooManyConnections, .addressRefused,
            .originRefused, .rateLimited, .unauthenticated, .consumerRefused, .ambiguousRequest:
            .refused
        case .noBackend, .tooManyWaiting, .waitedTooLong, .connectFailed, .connectTimeout, .closedWithoutResponse,
            .invalidResponse, .refusedByBackends, .responseTimeout, .responseCutShort, .totalTimeout, .streamReset:
            .upstream
        case .fileUnavailable, .unverifiable, .bufferUnavailable, .overloaded: .gateway
        case .clientGone, .clientTooSlow, .addressMoved: .aborted
        }
    }

    /// The meaning of the reason in a few words, for operators.
    public var summary: String {
        switch self {
        case .faultyRequest: "the request is invalid or too large"
        case .incompleteRequest: "the request body ended early"
        case .requestTimeout: "the request did not arrive in time"
        case .noRoute: "no route matches"
        case .tooManyConnections: "the client has too many connections"
        case .noBackend: "no backend is available"
        case .tooManyWaiting: "the upstream's queue is full"
        case .waitedTooLong: "the request timed out in the queue"
        case .connectFailed: "the TCP or TLS connection failed"
        case .connectTimeout: "the backend did not accept in time"
        case .closedWithoutResponse: "the backend closed the connection"
        case .invalidResponse: "the response is not valid HTTP"
        case .refusedByBackends: "the backends responded with errors"
        case .responseTimeout: "the backend did not respond in time"
        case .responseCutShort: "the backend's response ended early"
        case .totalTimeout: "the total timeout expired"
        case .clientGone: "the client stopped waiting"
        case .clientTooSlow: "the client read too slowly"
        case .addressRefused: "the client's address is not allowed"
        case .originRefused: "the origin is not allowed"
        case .rateLimited: "a rate limit was exceeded"
        case .fileUnavailable: "the file cannot be read"
        case .unauthenticated: "credentials are missing or wrong"
        case .consumerRefused: "the consumer is not allowed"
        case .unverifiable: "credentials cannot be checked"
        case .ambiguousRequest: "the request has another reading"
        case .bufferUnavailable: "there is no space for the body"
        case .streamReset: "the backend reset the stream"
        case .addressMoved: "the virtual address moved"
        case .overloaded: "the node is overloaded"
        }
    }
}

extension LocalResponse {
    /// The reason to log and count, or nil if this local response is intended, such as a redirect.
    public var failureReason: RequestFailureReason? {
        switch self {
        case .malformedRequest: .faultyRequest
        case .incompleteRequest: .incompleteRequest
        case .requestTimeout: .requestTimeout
        case .noRoute: .noRoute
        case .tooManyConnections: .tooManyConnections
        case .maxForwardsReached, .httpsRedirect, .redirected, .directResponse, .preflight, .errorPage: nil
        case .addressRefused: .addressRefused
        case .originRefused: .originRefused
        case .rateLimited: .rateLimited
        case .file(let refusal): refusal == .unavailable ? .fileUnavailable : nil
        case .unauthenticated, .certificateRefused: .unauthenticated
        case .signIn(let result): result.failureReason
        case .consumerRefused, .accessRevoked: .consumerRefused
        case .authUnavailable: .unverifiable
        case .ambiguousRequest: .ambiguousRequest
        case .bufferUnavailable: .bufferUnavailable
        case .overloaded: .overloaded
        case .noBackend: .noBackend
        case .queueFull: .tooManyWaiting
        case .queueTimeout: .waitedTooLong
        case .backendUnreachable: .connectFailed
        case .backendLost: .closedWithoutResponse
        case .streamReset: .streamReset
        case .malformedResponse: .invalidResponse
        case .backendRefused: .refusedByBackends
        case .connectTimeout: .connectTimeout
        case .responseTimeout: .responseTimeout
        case .totalTimeout: .totalTimeout
        case .addressMoved: .addressMoved
        case .responseCutShort: .responseCutShort
        case .clientGone: .clientGone
        case .clientTooSlow: .clientTooSlow
        }
    }

    public var httpError: HTTPError? {
        switch self {
        case .file, .signIn: nil
        case .malformedRequest(let httpError), .malformedResponse(let httpError): httpError
        case .incompleteRequest, .requestTimeout, .noRoute, .tooManyConnections, .maxForwardsReached, .httpsRedirect,
            .redirected,
            .directResponse, .preflight, .errorPage, .addressRefused, .originRefused, .rateLimited, .unauthenticated,
            .consumerRefused, .accessRevoked, .certificateRefused, .authUnavailable, .ambiguousRequest, .noBackend,
            .queueFull,
            .queueTimeout, .bufferUnavailable, .overloaded,
            .backendUnreachable, .backendLost, .streamReset, .backendRefused, .connectTimeout, .responseTimeout,
            .totalTimeout, .addressMoved,
            .responseCutShort, .clientGone, .clientTooSlow:
            nil
        }
    }

    /// Whether this gateway-generated response reports that no usable response could be obtained from a backend.
    public var isBackendFailure: Bool {
        switch self {
        case .noBackend, .queueFull, .queueTimeout, .backendUnreachable, .backendLost, .streamReset, .malformedResponse,
            .backendRefused, .connectTimeout, .responseTimeout, .totalTimeout:
            true
        case _: false
        }
    }
}
