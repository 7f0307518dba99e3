/// The actions that a worker must carry out after an exchange event, in the order in which they are declared.
package struct ExchangeActions: OptionSet, Sendable {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package static let poolBackend = ExchangeActions(rawValue: 1 << 0)
    /// Close the backend connection or cancel its connect, if there is one.
    package static let discardBackend = ExchangeActions(rawValue: 1 << 1)
    /// Select a backend and connect to it or reuse a pooled connection. Then report `connected`, `connectFailed`,
    /// `unroutable` or `unavailable`.
    package static let connect = ExchangeActions(rawValue: 1 << 2)
    /// Connect again, to a different backend if there is one, and resend the request from its first byte.
    package static let retry = ExchangeActions(rawValue: 1 << 3)
    /// Send the request head, and the body bytes received so far, to the backend.
    package static let forwardRequest = ExchangeActions(rawValue: 1 << 4)
    /// Send the available request body bytes to the backend. After `requestEnd`, also terminate the body.
    package static let forwardRequestBody = ExchangeActions(rawValue: 1 << 5)
    package static let forwardInterim = ExchangeActions(rawValue: 1 << 6)
    package static let forwardResponse = ExchangeActions(rawValue: 1 << 7)
    package static let forwardResponseBody = ExchangeActions(rawValue: 1 << 8)
    package static let endResponse = ExchangeActions(rawValue: 1 << 9)
    /// Send the complete local response that `Exchange.localResponse` describes.
    package static let respond = ExchangeActions(rawValue: 1 << 10)
    /// From now on, relay bytes unchanged between the client and the backend.
    package static let startTunnel = ExchangeActions(rawValue: 1 << 11)
    /// Send a FIN to the backend after all pending bytes.
    package static let halfCloseBackend = ExchangeActions(rawValue: 1 << 12)
    /// Send a FIN to the client after all pending bytes.
    package static let halfCloseClient = ExchangeActions(rawValue: 1 << 13)

    // Every exchange ends with one of `end`, `truncate` and `abandon`. The session then decides whether the client
    // connection stays open.

    /// The exchange ended normally: the client has its response, or the tunnel has closed.
    package static let end = ExchangeActions(rawValue: 1 << 14)
    /// The exchange ended in the middle of the response, and the client will not get the rest.
    package static let truncate = ExchangeActions(rawValue: 1 << 15)
    /// The exchange ended because the client disconnected or stopped reading, or because a tunnel broke.
    package static let abandon = ExchangeActions(rawValue: 1 << 16)

    package static let terminalActions: ExchangeActions = [.end, .truncate, .abandon]
}
