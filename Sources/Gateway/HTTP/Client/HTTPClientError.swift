import Posix
import TLS

/// The reason why one of the gateway's own HTTP requests got no response. The description is a one-line message for
/// operators.
public enum HTTPClientError: Error, Equatable, Sendable, CustomStringConvertible {
    public enum ErrorSource: Sendable {
        /// The request failed because of this machine or its configuration, rather than the network or the server.
        case local
        /// The network failed, or the server is not reachable.
        case network
        case server
    }

    /// TLS could not be set up because of a local problem, such as an unusable certificate file or lack of memory.
    case tlsSetupFailed(TLSError)
    case system(SystemError)
    case unknownHost(String, reason: String)
    /// No address of the host accepted a connection. The payload is the last address tried and its errno.
    case unreachable(String, Int32)
    case connectionLost(Int32)
    case timedOut(after: Nanoseconds)
    case tlsFailed(OutboundTLSFailure)
    case invalidResponse(HTTPError)
    case closedEarly
    case responseTooLarge(limit: Int)
    /// The outbound proxy opened no tunnel to the server, for the given reason.
    case proxy(String)

    public var source: ErrorSource {
        switch self {
        case .tlsSetupFailed, .system: .local
        case .unknownHost, .unreachable, .connectionLost, .timedOut, .proxy: .network
        case .tlsFailed, .invalidResponse, .closedEarly, .responseTooLarge: .server
        }
    }

    public var description: String {
        switch self {
        case .tlsSetupFailed(let failure): "\(failure)"
        case .system(let error): "\(error)"
        case .unknownHost(let host, let reason): "cannot resolve \(host): \(reason)"
        case .unreachable(let address, let code): "cannot connect to \(address): \(SystemError.message(for: code))"
        case .connectionLost(let code): "the connection was lost: \(SystemError.message(for: code))"
        case .timedOut(let timeout): "no complete response within \(timeout.count / 1_000_000_000) s"
        case .tlsFailed(let fault): "\(fault)"
        case .invalidResponse(let fault): "the server's response is not valid HTTP: \(fault.reason)"
        case .closedEarly: "the server closed the connection before the response was complete"
        case .responseTooLarge(let limit): "the response is larger than \(limit) bytes"
        case .proxy(let reason): "cannot use the outbound proxy: \(reason)"
        }
    }
}
