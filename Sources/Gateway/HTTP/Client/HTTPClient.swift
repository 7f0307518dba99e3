import Posix
import Raft
import TLS

/// Asks servers on the web, one connection a request. For threads that may wait: nothing here serves clients.
package struct HTTPClient: Sendable {
    package struct Limits: Sendable {
        /// For the whole exchange; to look up a name may take longer.
        package var time: Nanoseconds
        package var bodyBytes: Int

        package init(time: Nanoseconds = .seconds(10), bodyBytes: Int = 1 << 20) {
            self.time = time
            self.bodyBytes = bodyBytes
        }
    }

    /// Of one address, while there are others.
    private static let connectTime = Nanoseconds.seconds(3)

    private let authority: String?
    private let limits: Limits
    private let lookUp: Resolver.LookUp

    /// - Parameter authority: a file with the certificates of those who sign the servers'; nil: whom the system believes.
    package init(
        authority: String? = nil, limits: Limits = Limits(), lookUp: @escaping Resolver.LookUp = Resolver.system
    ) {
        self.authority = authority
        self.limits = limits
        self.lookUp = lookUp
    }

    /// The same as `ask` on a thread of its own, on which `done` is called.
    package func begin(
        _ call: HTTPCall, done: @escaping @Sendable (Result<HTTPAnswer, HTTPCallFailure>) -> Void
    ) {
        do throws(SystemError) {
            let thread = try Thread(name: "web", stackBytes: 512 << 10) {
                do throws(HTTPCallFailure) { done(.success(try ask(call))) } catch { done(.failure(error)) }
            }
            thread.detach()
        } catch { done(.failure(.system(error))) }
    }

    /// Waits for the answer. Redirects are answers like any other.
    package func ask(_ call: HTTPCall) throws(HTTPCallFailure) -> HTTPAnswer {
        let host = call.address.place.host
        let (found, problem) = IPAddress(host).map { ([$0], "") } ?? lookUp(host)
        guard !found.isEmpty else { throw .unknownHost(host, reason: problem.isEmpty ? "no address" : problem) }
        let deadline = Instant.now() + limits.time
        for ip in found.dropLast() {
            do throws(HTTPCallFailure) {
                return try ask(call, at: ip, until: min(deadline, .now() + Self.connectTime), deadline)
            } catch { guard case .unreachable = error else { throw error } }
        }
        return try ask(call, at: found[found.count - 1], until: deadline, deadline)
    }

    /// - Parameter moment: until when to wait for the connection.
    private func ask(
        _ call: HTTPCall, at ip: IPAddress, until moment: Instant, _ deadline: Instant
    ) throws(HTTPCallFailure) -> HTTPAnswer {
        let address = SocketAddress(ip: ip, port: call.address.place.port)
        let connection = try HTTPCallConnection(
            CallSocket(to: address), until: moment, deadline: deadline, limit: limits.time)
        if call.address.isSecure { try connection.secure(try session(with: call.address.place.host, at: ip)) }
        try connection.send(call.message)
        return try connection.receiveAnswer(to: call.method, bodyLimit: limits.bodyBytes)
    }

    private func session(with host: String, at ip: IPAddress) throws(HTTPCallFailure) -> TLSSession {
        let name = IPAddress(host) == nil ? host : nil
        do throws(TLSFailure) {
            let client = try TLSClient(TLSClientSettings(authority: authority, serverName: name))
            return try TLSSession(dialling: ip.description, as: client)
        } catch { throw .unusable(error) }
    }
}
