import Glibc
import Posix
import TLS

/// One probe on its way: a connection, with TLS where the backend has it, and for HTTP a request and the beginning of its
/// response.
struct Probe: ~Copyable {
    private let socket: CallSocket
    private let kind: HealthCheck.Probe
    private let address: SocketAddress
    private let version: BackendVersion
    private var hasAsked = false
    /// Of a request over HTTP/2.
    private var call: ProbeCall?

    /// Begins to connect.
    init(_ target: ProbeTarget) throws(HTTPCallFailure) {
        let address = target.backend.address
        let socket = try CallSocket(to: address, introduction: target.introduces.map(ProxyHeaderWriter.own) ?? [])
        if case .tls(let client) = target.security {
            let offer = target.check.probe.offer(target.version)
            let session: TLSSession
            do throws(TLSFailure) {
                session = try TLSSession(dialling: address.ip.description, as: client, offering: offer)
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

    /// Goes as far as it can without waiting; the result when there is one. Call it whenever the socket is ready.
    mutating func advance() -> ProbeResult? {
        do throws(HTTPCallFailure) {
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
            // A status that came before the failure counts.
            return (hasAsked ? try? judge() : nil) ?? ProbeResult(error)
        }
    }

    /// The request to send after the handshake; nil for a TCP check.
    private mutating func request() -> [UInt8]? {
        let host: String
        switch kind {
        case .tcp: return nil
        case .http(let probe):
            host = probe.host ?? address.description
            let isHTTP2 = socket.session?.applicationProtocol.map { $0 == .http2 } ?? (version == .http2)
            if isHTTP2 { break }
            return HTTPCall.message(.get, probe.path, host: host, agent: "gwnode-health", fields: [("Accept", "*/*")])
        case .grpc(let probe): host = probe.host ?? address.description
        }
        call = ProbeCall(kind, host: host, isSecure: socket.session != nil)
        return call?.takeOutput()
    }

    /// Nil while the status is not there.
    private mutating func judge() throws(HTTPCallFailure) -> ProbeResult? {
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
    init(_ failure: HTTPCallFailure) {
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
    /// What the backend may choose from in the handshake of TLS.
    fileprivate func offer(_ version: BackendVersion) -> ApplicationProtocol.Offer {
        switch (self, version) {
        case (.tcp, _), (.http, .http1): .none
        case (.grpc, _), (.http, .http2): .http2
        case (.http, .auto): .both
        }
    }
}
