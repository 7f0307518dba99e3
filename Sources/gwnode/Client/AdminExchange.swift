import Gateway
import Glibc
import Posix
import TLS

package struct AdminClientResponse: Equatable, Sendable {
    package var status: UInt16
    package var entityTag: String?
    package var body: [UInt8]

    package init(status: UInt16, entityTag: String?, body: [UInt8]) {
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
    case noAnswer(String)

    package var reason: String {
        switch self {
        case .notSent(let reason), .noAnswer(let reason): reason
        }
    }
}

/// Performs one admin API request on a new connection, with a deadline and a limit on the response size.
package enum AdminExchange {
    private static let connectTimeout = Nanoseconds.seconds(1)
    private static let answerLimit = SnapshotArchive.byteLimit

    package static func run(
        _ call: AdminClientRequest, at endpoint: AdminAddress, as identity: AdminClientIdentity? = nil
    ) throws(AdminExchangeError) -> AdminClientResponse {
        let place = try ResolvedEndpoint(endpoint)
        let connection: HTTPClientConnection
        do throws(HTTPClientError) { connection = try connect(to: place, for: call, as: identity) } catch {
            throw .notSent(reason(error))
        }
        do throws(HTTPClientError) {
            try connection.send(call.message(to: place.host))
            let answer = try connection.receiveAnswer(to: call.method, bodyLimit: answerLimit)
            guard answer["Content-Length"] != nil else { throw .tooLong(limit: answerLimit) }
            return AdminClientResponse(status: UInt16(answer.status), entityTag: answer["ETag"], body: answer.body)
        } catch {
            // In TLS 1.3, a server rejects a client certificate only after the client has finished its handshake (RFC
            // 8446, section 4.4.2). The node has not read the request in that case.
            if case .notSecured = error, !connection.hasReceived { throw .notSent(reason(error)) }
            throw .noAnswer(reason(error))
        }
    }

    private enum ResolvedEndpoint {
        case tcp(SocketAddress)
        case unix(String)

        init(_ endpoint: AdminAddress) throws(AdminExchangeError) {
            switch endpoint {
            case .tcp(let address):
                do throws(HostResolutionError) { self = .tcp(try address.resolved()[0]) } catch {
                    throw .notSent("\(error)")
                }
            case .unix(let path): self = .unix(path)
            }
        }

        /// The value for the Host header. It is the numeric address, which a node always accepts as its own.
        var host: String {
            switch self {
            case .tcp(let address): "\(address)"
            case .unix: "localhost"
            }
        }
    }

    private static func connect(
        to place: ResolvedEndpoint, for call: AdminClientRequest, as identity: AdminClientIdentity?
    ) throws(HTTPClientError) -> HTTPClientConnection {
        let now = Instant.now()
        let deadline = now + call.timeout
        switch place {
        case .tcp(let address):
            let connection = try HTTPClientConnection(
                HTTPClientSocket(to: address), until: min(deadline, now + connectTimeout), deadline: deadline,
                limit: call.timeout)
            if let identity { try secure(connection, identity) }
            return connection
        case .unix(let path):
            return try HTTPClientConnection(
                HTTPClientSocket(toUnix: path), until: deadline, deadline: deadline, limit: call.timeout)
        }
    }

    /// Performs the TLS handshake and verifies that the server's certificate belongs to a node of the same cluster.
    private static func secure(
        _ connection: HTTPClientConnection, _ identity: AdminClientIdentity
    ) throws(HTTPClientError) {
        let session: BufferedTLSConnection
        do throws(TLSError) { session = try BufferedTLSConnection(identity.context, .client) } catch { throw .unusable(error) }
        try connection.secure(session)
        guard case .node = session.peer(in: identity.cluster) else {
            throw .notSecured(.certificate("it does not belong to a node of cluster '\(identity.cluster)'"))
        }
    }

    /// Describes the error without the node's address, which the caller adds to the message.
    private static func reason(_ failure: HTTPClientError) -> String {
        switch failure {
        case .unknownHost(_, let reason): reason
        case .unreachable(_, let code), .lost(let code): SystemError.message(for: code)
        case .timedOut: "response timed out"
        case .noHTTP(let fault): "not a gwnode admin API: \(fault.reason)"
        case .notSecured(.selfSigned): "its certificate is self-signed"
        case .tooLong: "not a gwnode admin API: invalid response length"
        case .unusable, .system, .notSecured, .closedEarly: "\(failure)"
        }
    }
}
