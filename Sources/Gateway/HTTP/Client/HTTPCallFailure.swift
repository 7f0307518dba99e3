import Posix
import TLS

/// Why a request of the gateway's own has no answer, in one line for people. `it` is the server.
package enum HTTPCallFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// Whose fault it is.
    package enum Party: Sendable {
        /// This machine, or its configuration.
        case here
        /// What lies between, or a server that is not there.
        case network
        case server
    }

    /// Files or memory of this node.
    case unusable(TLSFailure)
    case system(SystemError)
    case unknownHost(String, reason: String)
    /// No address of the host takes a connection; the error of the last one.
    case unreachable(String, Int32)
    case lost(Int32)
    case timedOut(after: Nanoseconds)
    case notSecured(ServerFault)
    case noHTTP(HTTPFault)
    case closedEarly
    case tooLong(limit: Int)

    package var party: Party {
        switch self {
        case .unusable, .system: .here
        case .unknownHost, .unreachable, .lost, .timedOut: .network
        case .notSecured, .noHTTP, .closedEarly, .tooLong: .server
        }
    }

    package var description: String {
        switch self {
        case .unusable(let failure): "\(failure)"
        case .system(let error): "\(error)"
        case .unknownHost(let host, let reason): "cannot resolve \(host): \(reason)"
        case .unreachable(let address, let code): "cannot connect to \(address): \(SystemError.message(for: code))"
        case .lost(let code): "the connection was lost: \(SystemError.message(for: code))"
        case .timedOut(let time): "no complete answer within \(time.count / 1_000_000_000) s"
        case .notSecured(let fault): "\(fault)"
        case .noHTTP(let fault): "it does not speak HTTP: \(fault.reason)"
        case .closedEarly: "it closed the connection before the response was complete"
        case .tooLong(let limit): "its answer has more than \(limit) bytes"
        }
    }
}
