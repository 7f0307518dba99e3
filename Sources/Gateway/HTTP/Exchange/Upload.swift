/// The state of a request's body on its way to the backend. A backend may confirm a request before it reads the body,
/// and would get only a part of it if the upload always ended with the response.
public enum Upload: Equatable, Sendable {
    case none
    /// The body is forwarded until the response ends. An NTLM challenge may have been put back to wait for it.
    case sending(defersResponse: Bool)
    /// A success has overtaken the body, which is now forwarded to its end. It is blocked while the backend lags.
    case finishing(isBlocked: Bool)
    /// The backend takes no more, but the client counts on its connection, so the rest is read and dropped.
    case discarding(isCut: Bool)
    /// The backend has confirmed the request, and has neither got nor refused all of the body.
    case cut
    case done

    /// How far the body has been read from the client.
    enum Input: Sendable {
        /// The client waits for 100 Continue (RFC 9110 section 10.1.1).
        case withheld
        case arriving
        /// The body is still arriving, and the response's head has promised to keep the connection open.
        case invited
        case ended
    }

    var isFinishing: Bool { if case .finishing = self { true } else { false } }
    public var isDiscarding: Bool { if case .discarding = self { true } else { false } }

    mutating func advance(_ progress: UploadProgress, _ input: Input) {
        let isDelivered: Bool = progress == .caughtUp && input == .ended
        switch (self, progress) {
        case (.sending, _): if isDelivered || progress == .lost { self = .sending(defersResponse: false) }
        case (.finishing, .caughtUp), (.finishing, .blocked):
            self = isDelivered ? .done : .finishing(isBlocked: progress == .blocked)
        case (.finishing, .refused), (.finishing, .lost):
            let isCut: Bool = progress == .lost && input != .withheld
            self = input == .invited ? .discarding(isCut: isCut) : isCut ? .cut : .done
        case (.discarding, _): if input == .ended { end() }
        case (.none, _), (.cut, _), (.done, _): break
        }
    }

    mutating func end() {
        switch self {
        case .finishing, .discarding(isCut: true): self = .cut
        case .sending, .discarding(isCut: false): self = .done
        case .none, .cut, .done: break
        }
    }
}
