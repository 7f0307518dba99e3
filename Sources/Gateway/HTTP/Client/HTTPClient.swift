import Posix
import Raft
import TLS

/// A blocking HTTP/1.1 client that opens one connection per request. It is for threads that may block, never for
/// workers that serve clients.
package struct HTTPClient: Sendable {
    package struct Limits: Sendable {
        /// The timeout for the whole exchange. Name resolution is not included.
        package var time: Nanoseconds
        package var bodyBytes: Int

        package init(time: Nanoseconds = .seconds(10), bodyBytes: Int = 1 << 20) {
            self.time = time
            self.bodyBytes = bodyBytes
        }
    }

    /// The connect timeout for one address of a host while other addresses remain to be tried.
    private static let connectTime = Nanoseconds.seconds(3)

    private let authority: String?
    private let limits: Limits
    private let lookUp: PeerNameResolver.LookUp

    /// Creates a client.
    ///
    /// - Parameter caFile: A file with the CA certificates that verify servers, or nil to use the system's trust store.
    package init(
        authority: String? = nil, limits: Limits = Limits(), lookUp: @escaping PeerNameResolver.LookUp = PeerNameResolver.system
    ) {
        self.authority = authority
        self.limits = limits
        self.lookUp = lookUp
    }

    /// Sends the request on a new thread and calls `completion` on that thread with the result.
    package func begin(
        _ call: HTTPClientRequest, done: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        do throws(SystemError) {
            let thread = try Thread(name: "web", stackBytes: 512 << 10) {
                do throws(HTTPClientError) { done(.success(try ask(call))) } catch { done(.failure(error)) }
            }
            thread.detach()
        } catch { done(.failure(.system(error))) }
    }

    /// Sends the request and blocks until the response is complete. Redirects are returned, not followed.
    package func ask(_ call: HTTPClientRequest) throws(HTTPClientError) -> HTTPClientResponse {
        let host = call.address.place.host
        let (found, problem) = IPAddress(host).map { ([$0], "") } ?? lookUp(host)
        guard !found.isEmpty else { throw .unknownHost(host, reason: problem.isEmpty ? "no address" : problem) }
        let deadline = Instant.now() + limits.time
        for ip in found.dropLast() {
            do throws(HTTPClientError) {
                return try ask(call, at: ip, until: min(deadline, .now() + Self.connectTime), deadline)
            } catch { guard case .unreachable = error else { throw error } }
        }
        return try ask(call, at: found[found.count - 1], until: deadline, deadline)
    }

    /// Sends the request to one IP address of the host. The connection must be established by `connectDeadline`.
    private func ask(
        _ call: HTTPClientRequest, at ip: IPAddress, until moment: Instant, _ deadline: Instant
    ) throws(HTTPClientError) -> HTTPClientResponse {
        let address = SocketAddress(ip: ip, port: call.address.place.port)
        let connection = try HTTPClientConnection(
            HTTPClientSocket(to: address), until: moment, deadline: deadline, limit: limits.time)
        if call.address.isSecure { try connection.secure(try session(with: call.address.place.host, at: ip)) }
        try connection.send(call.message)
        return try connection.receiveAnswer(to: call.method, bodyLimit: limits.bodyBytes)
    }

    private func session(with host: String, at ip: IPAddress) throws(HTTPClientError) -> BufferedTLSConnection {
        let name = IPAddress(host) == nil ? host : nil
        do throws(TLSError) {
            let client = try TLSClientContext(TLSClientSettings(authority: authority, serverName: name))
            return try BufferedTLSConnection(dialling: ip.description, as: client)
        } catch { throw .unusable(error) }
    }
}
