/// The actions that a worker must carry out after an exchange event, in the order in which they are declared.
public struct ExchangeActions: OptionSet, Sendable {
    public let rawValue: UInt32
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    public static let poolBackend = ExchangeActions(rawValue: 1 << 0)
    /// Close the backend connection or cancel its connect, if there is one.
    public static let discardBackend = ExchangeActions(rawValue: 1 << 1)
    /// Select a backend and connect to it or reuse a pooled connection. Then report `connected`, `connectFailed`,
    /// `unroutable` or `unavailable`.
    public static let connect = ExchangeActions(rawValue: 1 << 2)
    /// Connect again, to a different backend if there is one, and resend the request from its first byte.
    public static let retry = ExchangeActions(rawValue: 1 << 3)
    /// Send the request head, and the body bytes received so far, to the backend.
    public static let forwardRequest = ExchangeActions(rawValue: 1 << 4)
    /// Send the available request body bytes to the backend. After `requestEnd`, also terminate the body.
    public static let forwardRequestBody = ExchangeActions(rawValue: 1 << 5)
    public static let forwardInterim = ExchangeActions(rawValue: 1 << 6)
    public static let forwardResponse = ExchangeActions(rawValue: 1 << 7)
    public static let forwardResponseBody = ExchangeActions(rawValue: 1 << 8)
    public static let endResponse = ExchangeActions(rawValue: 1 << 9)
    /// Send the client the gateway-generated response that `Exchange.localResponse` describes.
    public static let respond = ExchangeActions(rawValue: 1 << 10)
    /// From now on, relay bytes unchanged between the client and the backend.
    public static let startTunnel = ExchangeActions(rawValue: 1 << 11)
    /// Send a FIN to the backend after all pending bytes.
    public static let halfCloseBackend = ExchangeActions(rawValue: 1 << 12)
    /// Send a FIN to the client after all pending bytes.
    public static let halfCloseClient = ExchangeActions(rawValue: 1 << 13)
    /// Receive the request's body, which the client may send from now on or which is dropped from now on.
    public static let readRequestBody: ExchangeActions = ExchangeActions(rawValue: 1 << 14)
    /// Restart the timer for an upload that has outlasted its response, and report `timeout(.request)` if it expires.
    public static let awaitUpload: ExchangeActions = ExchangeActions(rawValue: 1 << 15)
    /// Read the response that `deferResponse` has held back.
    public static let resumeResponse: ExchangeActions = ExchangeActions(rawValue: 1 << 16)

    // Every exchange ends with one of `end`, `truncate` and `abandon`. The session then decides whether the client
    // connection stays open.

    /// The exchange ended normally: the client has its response, or the tunnel has closed.
    public static let end = ExchangeActions(rawValue: 1 << 17)
    /// The exchange ended in the middle of the response, and the client will not get the rest.
    public static let truncate = ExchangeActions(rawValue: 1 << 18)
    /// The exchange ended because the client disconnected or stopped reading, or because a tunnel broke.
    public static let abandon = ExchangeActions(rawValue: 1 << 19)

    public static let terminalActions: ExchangeActions = [.end, .truncate, .abandon]
}
