/// The reason why a route that serves files responds with an error.
public enum FileRefusal: Equatable, Sendable {
    case notFound
    case forbidden
    case methodNotAllowed
    case preconditionFailed
    case rangeNotSatisfiable
    /// The root is missing or not allowed, the disk failed or is too slow, or too many files are open.
    case unavailable

    public var status: UInt16 {
        switch self {
        case .notFound: 404
        case .forbidden: 403
        case .methodNotAllowed: 405
        case .preconditionFailed: 412
        case .rangeNotSatisfiable: 416
        case .unavailable: 503
        }
    }

    public var reason: StaticString {
        switch self {
        case .notFound: "no such file"
        case .forbidden: "the gateway has no permission to read this file"
        case .methodNotAllowed: "files can only be requested with GET and HEAD"
        case .preconditionFailed: "the file has changed"
        case .rangeNotSatisfiable: "the range lies outside the file"
        case .unavailable: "the file cannot be read at the moment"
        }
    }
}
