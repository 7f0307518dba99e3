import Glibc
import HTTP
import Model
import Posix
import TLS

/// One health check in flight: a connection, a TLS handshake if the backend uses TLS, and possibly a request and the
/// start of its response.
struct HealthProbe: ~Copyable {
    private let socket: HTTPClientSocket
    private let kind: HealthCheck.Probe
    private let address: BackendAddress
    private let version: BackendHTTPVersion
    private var hasSentRequest = false
    /// The HTTP/2 state, if the health check request uses HTTP/2.
    private var http2Probe: HTTP2HealthProbe?

    /// Starts a non-blocking connect to the backend.
    init(_ target: HealthProbeTarget) throws(HTTPClientError) {
        let address = target.address
        let proxyHeader = target.proxyProtocol.map(ProxyHeaderWriter.localHeader) ?? []
        let socket =
            switch address {
            case .tcp(let address): try HTTPClientSocket(to: address, proxyHeader: proxyHeader)
            case .unix(let socket):
                try HTTPClientSocket(toUnix: socket.path, under: target.socketPolicy, proxyHeader: proxyHeader)
            }
        if case .tls(let client) = target.security {
            let offer = target.check.probe.alpnOffer(target.version)
            let session: InMemoryTLSConnection
            do throws(TLSError) {
                session = try InMemoryTLSConnection(
                    connectingTo: address.socketAddress?.ip.description ?? "", as: client, offering: offer)
            } catch { throw .tlsSetupFailed(error) }
            try socket.startTLS(session)
        }
        self.socket = socket
        self.address = address
        kind = target.check.probe
        version = target.version
    }

    deinit { http2Probe?.deallocate() }

    var descriptor: Int32 { socket.descriptor }

    /// Advances the health check as far as possible without blocking, and returns its result once there is one. Call
    /// this whenever the socket is ready.
    mutating func advance(fields: borrowing HeaderFieldTable) -> HealthProbeResult? {
        do throws(HTTPClientError) {
            if !hasSentRequest {
                guard try socket.continueConnecting() else { return nil }
                guard let request = request() else { return .connected }
                hasSentRequest = true
                try socket.send(request)
            }
            repeat {
                if let result = try parseResult(fields) { return result }
                if socket.isAtEOF { return resultAtEnd ?? (socket.input.isEmpty ? .closedWithoutResponse : .notHTTP) }
            } while try socket.receive()
            return nil
        } catch {
            // An HTTP status that arrived before the connection failed still decides the health check.
            return (hasSentRequest ? try? parseResult(fields) : nil) ?? resultAtEnd ?? HealthProbeResult(error)
        }
    }

    /// The result if nothing more arrives, or nil if the received bytes do not decide it.
    var resultAtEnd: HealthProbeResult? {
        guard hasSentRequest, case .sendExpect(let probe) = kind else { return nil }
        return probe.result(of: socket.input, isComplete: true)
    }

    /// Builds the health check's request, or returns nil if the check only tests the TCP connection.
    private mutating func request() -> [UInt8]? {
        let host: String
        switch kind {
        case .tcp: return nil
        case .sendExpect(let probe): return probe.send.bytes
        case .http(let probe):
            host = probe.host ?? address.description
            let isHTTP2 = socket.session?.applicationProtocol.map { $0 == .http2 } ?? (version == .http2)
            if isHTTP2 { break }
            return HTTPClientRequest.serialized(
                .get, probe.path, host: host, userAgent: "gwnode-health", fields: [("Accept", "*/*")])
        case .grpc(let probe): host = probe.host ?? address.description
        }
        http2Probe = HTTP2HealthProbe(kind, host: host, isSecure: socket.session != nil)
        return http2Probe?.takeOutput()
    }

    /// Parses the received bytes and returns the probe's result, or nil if more bytes are needed.
    private mutating func parseResult(_ fields: borrowing HeaderFieldTable) throws(HTTPClientError)
        -> HealthProbeResult?
    {
        if http2Probe != nil {
            defer { socket.input = [] }
            if let result = http2Probe?.receive(socket.input) { return result }
            try socket.send(http2Probe?.takeOutput() ?? [])
            return nil
        }
        if case .sendExpect(let probe) = kind { return probe.result(of: socket.input, isComplete: false) }
        guard case .http(let probe) = kind else { return nil }
        do throws(HTTPError) {
            guard let code = try ResponseParser.finalStatus(in: &socket.input, fields: fields) else { return nil }
            return .status(code, isExpected: probe.statuses.contains(code))
        } catch { return .notHTTP }
    }
}

extension HealthProbeResult {
    /// Classifies the failure to start a probe.
    init(_ failure: HTTPClientError, connectingTo address: BackendAddress) {
        if case .unix(let socket) = address, case .unreachable(_, let code) = failure,
            let failure = UnixConnectFailure(code: code, at: socket)
        {
            self = .unixConnectFailed(failure)
        } else {
            self.init(failure)
        }
    }

    init(_ failure: HTTPClientError) {
        self =
            switch failure {
            case .unreachable(_, let code), .connectionLost(let code): HealthProbeResult(failure: code)
            case .system(let error): HealthProbeResult(failure: error.code)
            case .tlsSetupFailed: .inconclusive(ENOMEM)
            case .tlsFailed(let fault): .tlsFailed(fault)
            case .timedOut(let limit): .timedOut(after: limit)
            case .closedEarly: .closedWithoutResponse
            case .unknownHost, .invalidResponse, .responseTooLarge, .proxy: .notHTTP
            }
    }
}

extension HealthCheck.Probe {
    fileprivate func alpnOffer(_ version: BackendHTTPVersion) -> ApplicationProtocol.Offer {
        switch (self, version) {
        case (.tcp, _), (.sendExpect, _), (.http, .http1): .none
        case (.grpc, _), (.http, .http2): .http2
        case (.http, .auto): .both
        }
    }
}
