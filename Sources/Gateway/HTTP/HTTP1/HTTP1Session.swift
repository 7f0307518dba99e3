/// The state of a client's HTTP/1 connection, without buffers, sockets or clock. It decides how each response is framed
/// and whether the connection takes another request (RFC 9112 sections 6, 7 and 9). `Exchange` handles the individual
/// requests.
public struct HTTP1Session: Sendable {
    public enum ConnectionDisposition: Sendable {
        case keepAlive
        /// Send all pending bytes, half-close, drain the input for a while and then close. Closing with unread input
        /// would reset the connection and could lose the response in transit.
        case close
        /// Reset the connection at once, so that the client does not mistake a truncated body for a complete one.
        case reset
    }

    public struct ResponseFraming: Sendable {
        public var framing = BodyFraming.none
        public var announcesClose = false

        public init() {}
    }

    /// True if neither the request nor the response rules out another request on this connection.
    private var isPersistent = true
    /// True once the client has sent a FIN.
    public var clientEnded = false
    /// True if the next response announces `Connection: close` and ends the connection. An idle connection stays open
    /// until then.
    public var closesAfterResponse = false
    /// True if the latest request has been read completely, so that none of its bytes can still be in flight.
    public private(set) var isRequestRead = false
    private var isInHandshake = false
    private var hasPostponedClose = false

    public init() {}

    private var staysOpen: Bool { isPersistent && !clientEnded && (!closesAfterResponse || isInHandshake) }

    public mutating func startRequest(_ request: RequestTraits) {
        (isPersistent, isInHandshake) = (request.isPersistent, false)
    }

    /// Keeps the connection open for the request that completes an NTLM handshake, because the client would take a close
    /// for a wrong password. A close is postponed only once, so that no client can hold up a drain.
    public mutating func continueHandshake() {
        (isInHandshake, hasPostponedClose) = (!hasPostponedClose, closesAfterResponse)
    }

    /// Chooses the framing for forwarding a backend's response. A body of unknown length is chunked for HTTP/1.1
    /// clients, and delimited by closing the connection for HTTP/1.0 clients.
    public mutating func forward(_ response: BodyFraming, in exchange: inout Exchange) -> ResponseFraming {
        var result = ResponseFraming()
        switch response {
        case .none, .length: result.framing = response
        case .chunked, .untilClose: result.framing = exchange.request.version == .http10 ? .untilClose : .chunked
        }
        // If the backend responds before the request has been read completely, the rest may never arrive. The start of
        // the next request could then not be found, so the client connection must close, unless the rest is invited.
        isPersistent =
            isPersistent && (exchange.requestEnded || exchange.mayInviteBody) && result.framing != .untilClose
        result.announcesClose = !staysOpen
        if staysOpen, !exchange.requestEnded { exchange.inviteBody() }
        return result
    }

    /// Chooses the framing for a response that the gateway generates itself, and whether the client connection stays
    /// open.
    ///
    /// Interim (1xx) responses may still be queued for a slow client, and the worker may then omit the final response.
    /// Nothing may follow a missing response, so the connection always closes if there were interim responses.
    public mutating func respondLocally(in exchange: Exchange) -> ResponseFraming {
        isPersistent = isPersistent && exchange.requestEnded && exchange.interimResponses == 0
        var result = ResponseFraming()
        result.announcesClose = !staysOpen
        return result
    }

    public mutating func startTunnel() -> ResponseFraming {
        isPersistent = false
        return ResponseFraming()
    }

    /// Decides whether the client connection stays open, closes or is reset after a request.
    ///
    /// - Parameters:
    ///   - actions: The actions with which the request's exchange ended.
    ///   - framing: The framing of the response.
    public mutating func endRequest(with actions: ExchangeActions, _ framing: BodyFraming, isRead: Bool)
        -> ConnectionDisposition
    {
        isRequestRead = isRead
        if actions.contains(.end) { return staysOpen && isRead ? .keepAlive : .close }
        // If the body has a length or is chunked, the client can detect truncation even after an orderly close.
        return actions.contains(.truncate) && framing != .untilClose ? .close : .reset
    }
}
