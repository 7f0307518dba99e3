import Glibc
import Posix
import TLS

/// One health check in flight: a connection, a TLS handshake if the backend uses TLS, and for HTTP a request and the
/// start of its response.
struct Probe: ~Copyable {
    private let socket: HTTPClientSocket
    private let kind: HealthCheck.Probe
    private let address: SocketAddress
    private let version: BackendHTTPVersion
    private var hasAsked = false
    /// The HTTP/2 state, if the health check request uses HTTP/2.
    private var call: HTTP2Probe?

    /// Starts a non-blocking connect to the backend.
    init(_ target: ProbeTarget) throws(HTTPClientError) {
        let address = target.backend.address
        let socket = try HTTPClientSocket(to: address, introduction: target.introduces.map(ProxyHeaderWriter.own) ?? [])
        if case .tls(let client) = target.security {
            let offer = target.check.probe.offer(target.version)
            let session: BufferedTLSConnection
            do throws(TLSError) {
                session = try BufferedTLSConnection(dialling: address.ip.description, as: client, offering: offer)
            } catch { throw .unusable(error) }
            try socket.secure(session)
        }
        self.socket = socket
        self.address = address
        kind = target.check.probe
        version = target.version
    }

    deinit { call?.end() }

    var descriptor: Int32 { socket.descriptor }

    /// Makes as much progress as possible without blocking, and returns the result once there is one. Call this
    /// whenever the socket is ready.
    mutating func advance() -> ProbeResult? {
        do throws(HTTPClientError) {
            if !hasAsked {
                guard try socket.open() else { return nil }
                guard let request = request() else { return .connected }
                hasAsked = true
                try socket.send(request)
            }
            repeat {
                if let result = try judge() { return result }
                if socket.hasEnded { return socket.input.isEmpty ? .closedWithoutResponse : .notHTTP }
            } while try socket.receive()
            return nil
        } catch {
            // A status that arrived before the connection failed still counts as the result.
            return (hasAsked ? try? judge() : nil) ?? ProbeResult(error)
        }
    }

    /// Builds the request to send after the handshake, or returns nil for a TCP check.
    private mutating func request() -> [UInt8]? {
        let host: String
        switch kind {
        case .tcp: return nil
        case .http(let probe):
            host = probe.host ?? address.description
            let isHTTP2 = socket.session?.applicationProtocol.map { $0 == .http2 } ?? (version == .http2)
            if isHTTP2 { break }
            return HTTPClientRequest.message(.get, probe.path, host: host, agent: "gwnode-health", fields: [("Accept", "*/*")])
        case .grpc(let probe): host = probe.host ?? address.description
        }
        call = HTTP2Probe(kind, host: host, isSecure: socket.session != nil)
        return call?.takeOutput()
    }

    /// Parses the received bytes and returns the probe's result, or nil if more bytes are needed.
    private mutating func judge() throws(HTTPClientError) -> ProbeResult? {
        if call != nil {
            defer { socket.input = [] }
            if let result = call?.receive(socket.input) { return result }
            try socket.send(call?.takeOutput() ?? [])
            return nil
        }
        guard case .http(let probe) = kind else { return nil }
        return switch StatusLine.final(in: &socket.input) {
        case .status(let code): .status(code, isExpected: probe.statuses.contains(code))
        case .invalid: .notHTTP
        case .incomplete: nil
        }
    }
}

extension ProbeResult {
    init(_ failure: HTTPClientError) {
        self =
            switch failure {
            case .unreachable(_, let code), .lost(let code): ProbeResult(failure: code)
            case .system(let error): ProbeResult(failure: error.code)
            case .unusable: .inconclusive(ENOMEM)
            case .notSecured(let fault): .notSecured(fault)
            case .timedOut(let limit): .timedOut(after: limit)
            case .closedEarly: .closedWithoutResponse
            case .unknownHost, .noHTTP, .tooLong: .notHTTP
            }
    }
}

extension HealthCheck.Probe {
    fileprivate func offer(_ version: BackendHTTPVersion) -> ApplicationProtocol.Offer {
        switch (self, version) {
        case (.tcp, _), (.http, .http1): .none
        case (.grpc, _), (.http, .http2): .http2
        case (.http, .auto): .both
        }
    }
}
