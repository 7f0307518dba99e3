import HTTP

extension Exchange {
    /// Returns an exchange whose request has been sent to a backend.
    static func awaiting(_ traits: RequestTraits) -> Exchange {
        var exchange = Exchange(traits)
        _ = exchange.handle(.connected)
        return exchange
    }

    /// Returns an exchange whose response head has been sent to the client.
    static func responding(_ traits: RequestTraits, _ framing: BodyFraming) -> Exchange {
        var exchange = awaiting(traits)
        _ = exchange.handle(.response(.ok(framing)))
        return exchange
    }
}

/// An HTTP/1 client connection as a worker drives it: the session and the exchange of the current request.
struct SimulatedHTTP1Connection {
    private(set) var session = HTTP1Session()
    private(set) var exchange: Exchange
    /// The framing of the current response.
    private(set) var response = HTTP1Session.ResponseFraming()
    /// What happens to the connection after the request, or nil while the request is in flight.
    private(set) var next: HTTP1Session.ConnectionDisposition?

    init(_ exchange: Exchange) {
        self.exchange = exchange
        session.startRequest(exchange.request)
    }

    init(_ request: RequestTraits) { self.init(Exchange(request)) }

    /// Returns a connection whose request has been sent to a backend.
    static func awaiting(_ request: RequestTraits) -> SimulatedHTTP1Connection {
        var connection = SimulatedHTTP1Connection(request)
        connection.handle(.connected)
        return connection
    }

    /// Starts the next request on the connection.
    mutating func startRequest(_ exchange: Exchange) {
        self.exchange = exchange
        (response, next) = (HTTP1Session.ResponseFraming(), nil)
        session.startRequest(exchange.request)
    }

    /// Makes the connection close after the next response.
    mutating func drain() { session.closesAfterResponse = true }

    @discardableResult
    mutating func handle(_ event: ExchangeEvent) -> ExchangeActions {
        if case .clientEOF = event { session.clientEnded = true }
        let actions = exchange.handle(event)
        if actions.contains(.startTunnel) {
            response = session.startTunnel()
        } else if actions.contains(.forwardResponse), case .response(let traits, _) = event {
            response = session.forward(traits.framing, in: &exchange)
        }
        if actions.contains(.respond) {
            response = session.respondLocally(in: exchange)
        }
        if !actions.isDisjoint(with: .terminalActions) {
            next = session.endRequest(with: actions, response.framing, isRead: exchange.requestEnded)
        }
        return actions
    }
}

extension RequestTraits {
    static var get: RequestTraits { of(.get, .none) }

    static func post(_ framing: BodyFraming) -> RequestTraits { of(.post, framing) }

    static func of(_ method: HTTPMethod, _ framing: BodyFraming) -> RequestTraits {
        var traits = RequestTraits()
        traits.method = method
        traits.framing = framing
        return traits
    }

    var closing: RequestTraits { with { $0.isPersistent = false } }
    var expectingContinue: RequestTraits { with { $0.expectsContinue = true } }
    var upgrading: RequestTraits { with { $0.wantsUpgrade = true } }

    func http10(persistent: Bool) -> RequestTraits {
        with {
            $0.version = .http10
            $0.isPersistent = persistent
        }
    }

    private func with(_ change: (inout RequestTraits) -> Void) -> RequestTraits {
        var copy = self
        change(&copy)
        return copy
    }
}

extension ResponseTraits {
    static func ok(_ framing: BodyFraming) -> ResponseTraits { status(200, framing) }

    static func status(_ status: UInt16, _ framing: BodyFraming) -> ResponseTraits {
        var traits = ResponseTraits()
        traits.status = status
        traits.framing = framing
        return traits
    }
}
