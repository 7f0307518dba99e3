/// What is decided of a client's HTTP/1 connection, without bytes, sockets or clock: how responses are framed on it, and whether
/// it takes another request after each (RFC 9112 sections 6, 7 and 9). The course of a request is decided by its `Exchange`.
package struct HTTP1Session: Sendable {
    /// What the connection does after a request.
    package enum Next: Sendable {
        case request
        /// After all pending bytes, half-close and drain what still comes for a while, then close: a close with
        /// unread input would reset the connection and lose the response on its way.
        case close
        /// Reset the connection at once, so that a body cut short is not taken for a complete one.
        case reset
    }

    /// How a response is written.
    package struct Reply: Sendable {
        package var framing = BodyFraming.none
        /// Its head says that the connection ends.
        package var announcesClose = false

        package init() {}
    }

    /// Neither the client nor the response speaks against another request behind this one.
    private var persists = true
    /// The client sent FIN.
    package var clientEnded = false
    /// It ends with its next response, which says so; until then an idle connection stays open.
    package var endsAfterResponse = false
    /// All of the latest request was read, so that nothing of it can still be on its way.
    package var isRequestRead = false

    package init() {}

    private var staysOpen: Bool { persists && !clientEnded && !endsAfterResponse }

    package mutating func begin(_ request: RequestTraits) { persists = request.isPersistent }

    /// A backend's response goes to the client. A body of unknown length is chunked for HTTP/1.1; HTTP/1.0 clients see its end as
    /// that of the connection.
    package mutating func forward(_ response: BodyFraming, to request: RequestTraits, isRequestRead: Bool) -> Reply {
        var reply = Reply()
        switch response {
        case .none, .length: reply.framing = response
        case .chunked, .untilClose: reply.framing = request.version == .http10 ? .untilClose : .chunked
        }
        // An early response: the rest of the request may never come, so the next one could not be found.
        persists = persists && isRequestRead && reply.framing != .untilClose
        reply.announcesClose = !staysOpen
        return reply
    }

    /// The gateway answers itself.
    ///
    /// Interim responses may still be on their way to a client that reads slowly. A worker may then leave the answer
    /// out, so the connection ends either way: without an answer nothing else may follow.
    package mutating func answer(isRequestRead: Bool, hasInterim: Bool) -> Reply {
        persists = persists && isRequestRead && !hasInterim
        var reply = Reply()
        reply.announcesClose = !staysOpen
        return reply
    }

    /// Bytes pass both ways as they are, until the connection ends.
    package mutating func beginTunnel() -> Reply {
        persists = false
        return Reply()
    }

    /// - Parameters:
    ///   - actions: those with which the exchange ended.
    ///   - framing: of the response.
    package func next(after actions: ExchangeActions, _ framing: BodyFraming) -> Next {
        if actions.contains(.end) { return staysOpen ? .request : .close }
        // A body whose end the client counts may end in an orderly close and is still seen to be too short.
        return actions.contains(.cutShort) && framing != .untilClose ? .close : .reset
    }
}
