import Admin
import Glibc
import HTTP
import Model
import Posix
import State
import TLS

package struct AdminClientResponse: Equatable, Sendable {
    package var status: UInt16
    package var entityTag: String?
    package var body: [UInt8]
    /// The names of the nodes that did not put the change into force in time.
    package var laggingNodes: String?

    package init(status: UInt16, entityTag: String?, body: [UInt8], laggingNodes: String? = nil) {
        self.laggingNodes = laggingNodes
        self.status = status
        self.entityTag = entityTag
        self.body = body
    }
}

/// The reason why a request to an admin API got no response.
package enum AdminExchangeError: Error, Equatable, Sendable {
    /// The request was never sent, so it is safe to retry on another node.
    case notSent(String)
    /// The request was sent but no valid response arrived. The node may have executed the request.
    case noResponse(String)

    package var reason: String {
        switch self {
        case .notSent(let reason), .noResponse(let reason): reason
        }
    }
}

/// Performs one admin API request on a new connection, with a deadline and a limit on the response size.
package enum AdminExchange {
    private static let connectTimeout = Nanoseconds.seconds(1)
    private static let maxResponseBytes = SnapshotArchive.maxFileBytes

    package static func run(
        _ request: AdminClientRequest, at endpoint: AdminAddress, as identity: AdminClientTLS? = nil
    ) throws(AdminExchangeError) -> AdminClientResponse {
        let (resolved, connection) = try connect(
            toAnyOf: ResolvedEndpoint.all(of: endpoint), for: request, as: identity)
        do throws(HTTPClientError) {
            try connection.send(request.serialized(for: resolved.host))
            let response = try connection.receiveResponse(to: request.method, bodyLimit: maxResponseBytes)
            guard response["Content-Length"] != nil else { throw .responseTooLarge(limit: maxResponseBytes) }
            return AdminClientResponse(
                status: UInt16(response.status), entityTag: response["ETag"], body: response.body,
                laggingNodes: response[AdminResponse.laggingNodesField])
        } catch {
            // In TLS 1.3, a server rejects a client certificate only after the client has finished its handshake (RFC
            // 8446, section 4.4.2). The node has not read the request in that case.
            if case .tlsFailed = error, !connection.hasReceived { throw .notSent(reason(error)) }
            throw .noResponse(reason(error))
        }
    }

    private enum ResolvedEndpoint {
        case tcp(SocketAddress, HostPort)
        case unix(String)

        static func all(of endpoint: AdminAddress) throws(AdminExchangeError) -> [Self] {
            switch endpoint {
            case .tcp(let address):
                do throws(HostResolutionError) { return try address.resolved().map { .tcp($0, address) } } catch {
                    throw .notSent("\(error)")
                }
            case .unix(let path): return [.unix(path)]
            }
        }

        /// The value for the Host header. It is the numeric address, which a node always accepts as its own.
        var host: String {
            switch self {
            case .tcp(let address, _): "\(address)"
            case .unix: "localhost"
            }
        }
    }

    private static func connect(
        toAnyOf endpoints: [ResolvedEndpoint], for request: AdminClientRequest, as identity: AdminClientTLS?
    ) throws(AdminExchangeError) -> (ResolvedEndpoint, HTTPClientConnection) {
        var firstReason: String?
        for endpoint in endpoints {
            do throws(HTTPClientError) {
                return (endpoint, try connect(to: endpoint, for: request, as: identity))
            } catch {
                if case .tlsFailed = error { throw .notSent(reason(error)) }
                firstReason = firstReason ?? reason(error)
            }
        }
        throw .notSent(firstReason ?? "no address")
    }

    private static func connect(
        to resolved: ResolvedEndpoint, for request: AdminClientRequest, as identity: AdminClientTLS?
    ) throws(HTTPClientError) -> HTTPClientConnection {
        let now = Instant.now()
        let deadline = now + request.timeout
        switch resolved {
        case .tcp(let address, let endpoint):
            let connection = try HTTPClientConnection(
                HTTPClientSocket(to: address, as: .user), until: min(deadline, now + connectTimeout),
                deadline: deadline,
                timeout: request.timeout)
            try identity?.start(on: connection, to: endpoint, at: address)
            return connection
        case .unix(let path):
            return try HTTPClientConnection(
                HTTPClientSocket(toUnix: path), until: deadline, deadline: deadline, timeout: request.timeout)
        }
    }

    /// Describes the error without the node's address, which the caller adds to the message.
    private static func reason(_ failure: HTTPClientError) -> String {
        switch failure {
        case .unknownHost(_, let reason): reason
        case .unreachable(_, EACCES): "permission denied (try sudo)"
        case .unreachable(_, let code), .connectionLost(let code): SystemError.message(for: code)
        case .timedOut: "response timed out"
        case .invalidResponse(let parseError): "not a gwnode admin API: \(parseError.reason)"
        case .tlsFailed(.selfSigned): "its certificate is self-signed"
        case .responseTooLarge: "not a gwnode admin API: invalid response length"
        case .tlsSetupFailed, .system, .tlsFailed, .closedEarly, .proxy: "\(failure)"
        }
    }
}
