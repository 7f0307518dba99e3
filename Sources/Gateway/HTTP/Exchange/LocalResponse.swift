/// A response that the gateway generates itself, or the reason why an exchange was aborted before its response was
/// complete.
public enum LocalResponse: Equatable, Sendable {
    public enum OverloadCause: Sendable {
        case memory, processors, backendConnections
    }

    case malformedRequest(HTTPError)
    case incompleteRequest
    case requestTimeout
    case noRoute
    /// Max-Forwards is 0, so the gateway must respond itself (RFC 9110 section 7.6.2).
    case maxForwardsReached
    case tooManyConnections
    case httpsRedirect
    case redirected(UInt16)
    /// The route is configured with a fixed response that has this status.
    case directResponse(UInt16)
    case file(FileRefusal)
    case preflight
    /// The route's error page replaces a backend response that had this status.
    case errorPage(UInt16)
    /// The route's access rules deny the client's IP address.
    case addressRefused
    /// The client has no certificate with one of the route's subjects.
    case certificateRefused
    /// The route requires authentication, and the client presented no valid credentials.
    case unauthenticated
    /// The client's credentials cannot be verified at the moment.
    case authUnavailable
    /// The consumer is authenticated but not allowed to use the route.
    case consumerRefused
    /// The client has lost its admission while its request was in flight.
    case accessRevoked
    case signIn(SignInResult)
    case rateLimited
    /// A CORS preflight came from an origin that the route does not allow.
    case originRefused
    /// A backend could interpret the request as belonging to a route with different access rules.
    case ambiguousRequest
    case noBackend
    case queueFull
    /// The request timed out while it was queued for capacity at its upstream.
    case queueTimeout
    /// A body that the route buffers cannot be written to disk or read back.
    case bufferUnavailable
    case overloaded(OverloadCause)
    case backendUnreachable
    case backendLost
    /// An HTTP/2 backend reset the request's stream with this error code.
    case streamReset(HTTP2ErrorCode)
    case malformedResponse(HTTPError)
    /// A backend responded with this retryable status, and no other backend was available for the retry.
    case backendRefused(UInt16)
    case connectTimeout
    case responseTimeout
    case totalTimeout
    /// The request was still in flight when its virtual address had to move to another node.
    case addressMoved

    // The remaining cases are only logged and counted. No response is sent for them.

    /// The backend closed the connection or stalled in the middle of its response.
    case responseCutShort
    case clientGone
    case clientTooSlow

    public var status: UInt16 {
        switch self {
        case .malformedRequest(let httpError): httpError.status
        case .incompleteRequest, .ambiguousRequest: 400
        case .requestTimeout: 408
        case .noRoute: 404
        case .maxForwardsReached: 200
        case .httpsRedirect: 308
        case .redirected(let status), .directResponse(let status), .errorPage(let status): status
        case .file(let refusal): refusal.status
        case .signIn(let result): result.status
        case .preflight: 204
        case .unauthenticated: 401
        case .addressRefused, .certificateRefused, .originRefused, .consumerRefused, .accessRevoked: 403
        case .tooManyConnections, .rateLimited: 429
        case .noBackend, .queueFull, .queueTimeout, .authUnavailable, .bufferUnavailable, .overloaded: 503
        case .backendUnreachable, .backendLost, .streamReset, .malformedResponse: 502
        case .backendRefused(let status): status
        case .connectTimeout, .responseTimeout, .totalTimeout: 504
        case .addressMoved: 503
        case .responseCutShort: 502
        case .clientGone, .clientTooSlow: 499
        }
    }

    public var retryAfterSeconds: Int? {
        switch self {
        case .file(let refusal): refusal == .unavailable ? 1 : nil
        case .signIn: nil
        case .queueFull, .queueTimeout, .authUnavailable, .bufferUnavailable, .overloaded: 1
        case .malformedRequest, .incompleteRequest, .requestTimeout, .noRoute, .maxForwardsReached, .tooManyConnections,
            .noBackend,
            .backendUnreachable, .backendLost, .streamReset, .malformedResponse, .backendRefused, .connectTimeout,
            .responseTimeout,
            .totalTimeout, .addressMoved, .httpsRedirect, .redirected, .directResponse, .preflight, .errorPage,
            .addressRefused, .certificateRefused,
            .originRefused,
            .rateLimited, .unauthenticated, .consumerRefused, .accessRevoked, .ambiguousRequest, .responseCutShort,
            .clientGone,
            .clientTooSlow:
            nil
        }
    }

    /// A one-line explanation for the response body and the log.
    public var reason: StaticString {
        switch self {
        case .malformedRequest(let httpError), .malformedResponse(let httpError): httpError.reason
        case .incompleteRequest: "the request ended before its body was complete"
        case .requestTimeout: "the request did not arrive in time"
        case .noRoute: "no route for this host and path"
        case .maxForwardsReached: "Max-Forwards lets the request go no further than this gateway"
        case .tooManyConnections: "too many connections from this client address"
        case .httpsRedirect: "this is served by HTTPS alone"
        case .redirected: "this is at another address"
        case .directResponse: "the gateway answers this itself"
        case .file(let refusal): refusal.reason
        case .signIn(let result): result.reason
        case .preflight: "pages of this origin may ask"
        case .errorPage: "the backend failed"
        case .addressRefused: "this client address may not ask for this"
        case .certificateRefused: "this needs a client certificate with an allowed subject"
        case .rateLimited: "too many requests"
        case .unauthenticated: "this needs valid credentials"
        case .authUnavailable: "the credentials cannot be checked at the moment"
        case .accessRevoked: "access was revoked while the request was in progress"
        case .consumerRefused: "this consumer may not ask for this"
        case .originRefused: "pages of this origin may not ask for this"
        case .ambiguousRequest:
            "a backend could read this request as one for a route with other access rules (see pathReadings)"
        case .noBackend: "no backend is available"
        case .queueFull: "too many requests wait already"
        case .queueTimeout: "too many requests are under way, and none ended in time"
        case .bufferUnavailable: "there is no space to buffer the request"
        case .overloaded(.memory): "the gateway is short of memory (limits.memory or net.ipv4.tcp_mem)"
        case .overloaded(.processors): "the gateway is short of processor time"
        case .overloaded(.backendConnections):
            "the gateway has too many backend connections (limits.backendConnections)"
        case .backendUnreachable: "the backend cannot be reached"
        case .backendLost: "the backend closed the connection without a response"
        case .streamReset: "the backend reset the stream"
        case .backendRefused: "the backend failed, and no other one took the request"
        case .connectTimeout: "the backend did not accept a connection in time"
        case .responseTimeout: "the backend did not respond in time"
        case .totalTimeout: "the request took longer than it may in all"
        case .addressMoved: "the request was still running when the gateway moved to another node"
        case .responseCutShort: "the backend did not complete its response"
        case .clientGone: "the client closed the connection"
        case .clientTooSlow: "the client did not take the response in time"
        }
    }
}
