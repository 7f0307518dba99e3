import Posix
import TLS

/// A blocking HTTP/1.1 client that opens one connection per request. It is for threads that may block, never for
/// workers that serve clients.
public struct HTTPClient: Sendable {
    public struct Limits: Sendable {
        /// The timeout for the whole exchange. Name resolution is not included.
        public var timeout: Nanoseconds
        public var maxBodyBytes: Int

        public init(timeout: Nanoseconds = .seconds(10), maxBodyBytes: Int = 1 << 20) {
            self.timeout = timeout
            self.maxBodyBytes = maxBodyBytes
        }
    }

    /// The connect timeout for one address of a host while other addresses remain to be tried.
    private static let connectTimeout = Nanoseconds.seconds(3)

    private let caFile: String?
    private let limits: Limits
    private let lookUp: HostResolver.LookUp

    /// Creates a client.
    ///
    /// - Parameter caFile: A file with the CA certificates that verify servers, or nil to use the system's trust store.
    public init(
        caFile: String? = nil, limits: Limits = Limits(),
        lookUp: @escaping HostResolver.LookUp = HostResolver.system
    ) {
        self.caFile = caFile
        self.limits = limits
        self.lookUp = lookUp
    }

    /// Sends the request on a new thread and calls `completion` on that thread with the result.
    public func sendAsync(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        do throws(SystemError) {
            let thread = try Thread(name: "web", stackBytes: 512 << 10) {
                do throws(HTTPClientError) { completion(.success(try send(request))) } catch {
                    completion(.failure(error))
                }
            }
            thread.detach()
        } catch { completion(.failure(.system(error))) }
    }

    /// Sends the request and blocks until the response is complete. Redirects are returned, not followed.
    public func send(_ request: HTTPClientRequest) throws(HTTPClientError) -> HTTPClientResponse {
        let host = request.url.hostPort.host
        let (addresses, problem) = IPAddress(host).map { ([$0], "") } ?? lookUp(host)
        guard !addresses.isEmpty else { throw .unknownHost(host, reason: problem.isEmpty ? "no address" : problem) }
        let deadline = Instant.now() + limits.timeout
        for ip in addresses.dropLast() {
            do throws(HTTPClientError) {
                return try send(request, at: ip, until: min(deadline, .now() + Self.connectTimeout), deadline)
            } catch { guard case .unreachable = error else { throw error } }
        }
        return try send(request, at: addresses[addresses.count - 1], until: deadline, deadline)
    }

    /// Sends the request to one IP address of the host. The connection must be established by `connectDeadline`.
    private func send(
        _ request: HTTPClientRequest, at ip: IPAddress, until connectDeadline: Instant, _ deadline: Instant
    ) throws(HTTPClientError) -> HTTPClientResponse {
        let address = SocketAddress(ip: ip, port: request.url.hostPort.port)
        let connection = try HTTPClientConnection(
            HTTPClientSocket(to: address), until: connectDeadline, deadline: deadline, timeout: limits.timeout)
        if request.url.isHTTPS { try connection.startTLS(try makeTLSSession(with: request.url.hostPort.host, at: ip)) }
        try connection.send(request.serialized)
        return try connection.receiveResponse(to: request.method, bodyLimit: limits.maxBodyBytes)
    }

    private func makeTLSSession(with host: String, at ip: IPAddress) throws(HTTPClientError) -> InMemoryTLSConnection {
        let name = IPAddress(host) == nil ? host : nil
        do throws(TLSError) {
            let client = try TLSClientContext(TLSClientSettings(authority: caFile, serverName: name))
            return try InMemoryTLSConnection(connectingTo: ip.description, as: client)
        } catch { throw .tlsSetupFailed(error) }
    }
}
