extension RequestFailureReason {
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
        case .fileUnavailable, .unverifiable, .bufferUnavailable: .gateway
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
        case .ambiguousRequest: "the path has another reading"
        case .bufferUnavailable: "there is no space for the body"
        case .streamReset: "the backend reset the stream"
        case .addressMoved: "the virtual address moved"
        }
    }
}
