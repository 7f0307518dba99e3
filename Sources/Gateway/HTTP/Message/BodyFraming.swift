/// How the end of a message body is determined (RFC 9112 section 6.3).
public enum BodyFraming: Equatable, Sendable {
    case none
    /// The body has exactly this many bytes. Unlike `none`, a length of zero was declared explicitly by the sender.
    case length(UInt64)
    case chunked
    /// The body ends when the connection closes. Only responses use this framing.
    case untilClose

    public var isEmpty: Bool {
        switch self {
        case .none: true
        case .length(let count): count == 0
        case .chunked, .untilClose: false
        }
    }
}
