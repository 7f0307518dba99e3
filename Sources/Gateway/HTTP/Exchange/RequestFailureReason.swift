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
        }
    }

    /// True if the failed request spent its time waiting for a backend, so that its duration belongs in the latency
    /// histogram.
    public var reflectsBackendLatency: Bool {
        self == .responseTimeout || self == .totalTimeout || self == .refusedByBackends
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
        case .unauthenticated: .unauthenticated
        case .signIn(let result): result.failureReason
        case .consumerRefused: .consumerRefused
        case .authUnavailable: .unverifiable
        case .ambiguousRequest: .ambiguousRequest
        case .bufferUnavailable: .bufferUnavailable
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
            .consumerRefused, .authUnavailable, .ambiguousRequest, .noBackend, .queueFull,
            .queueTimeout, .bufferUnavailable,
            .backendUnreachable, .backendLost, .streamReset, .backendRefused, .connectTimeout, .responseTimeout,
            .totalTimeout, .addressMoved,
            .responseCutShort, .clientGone, .clientTooSlow:
            nil
        }
    }
}
