import CLinux
import Glibc
import Posix
import TLS

/// One probe on its way: a connection, with TLS where the backend has it, and for HTTP a request and the beginning of its
/// response.
struct Probe: ~Copyable {

    private enum Stage {
        case connecting, shakingHands, asking
    }

    private let socket: FileDescriptor
    private let kind: HealthCheck.Probe
    private let address: SocketAddress
    private let version: BackendVersion
    /// Nil: the connection is plain.
    private let link: TLSLink?
    private let wire: TLSWire
    private var stage = Stage.connecting
    /// Of a request over HTTP/2.
    private var call: ProbeCall?
    /// For the wire.
    private var unsent: [UInt8] = []
    private var response: [UInt8] = []

    /// Begins to connect. `wire` is that of the thread.
    init(_ target: ProbeTarget, wire: TLSWire) throws(SystemError) {
        let address = target.backend.address
        self.wire = wire
        kind = target.check.probe
        version = target.version
        self.address = address
        unsent = target.introduces.map(ProxyHeaderWriter.own) ?? []
        let socket = try Socket.startConnecting(to: address)
        switch target.security {
        case .plain, .unusable: link = nil
        case .tls(let client):
            let made = TLSLink(
                dialling: address.ip.description, as: client, on: wire, offering: target.check.probe.offer(version))
            guard let made else { throw SystemError("set up", "TLS", code: ENOMEM) }
            link = made
        }
        self.socket = socket
    }

    deinit {
        link?.free()
        call?.end()
    }

    var descriptor: Int32 { socket.raw }

    /// What the backend is asked, once hands are shaken.
    private mutating func request() -> [UInt8] {
        let host: String
        switch kind {
        case .tcp: return []
        case .http(let probe):
            let isHTTP2 = link?.applicationProtocol.map { $0 == .http2 } ?? (version == .http2)
            if !isHTTP2 { return Probe.request(probe, to: address) }
            host = probe.host ?? address.description
        case .grpc(let probe): host = probe.host ?? address.description
        }
        call = ProbeCall(kind, host: host, isSecure: link != nil)
        return call?.takeOutput() ?? []
    }

    private static func request(_ probe: HealthCheck.HTTPProbe, to address: SocketAddress) -> [UInt8] {
        let host = probe.host ?? address.description
        let fields = "Host: \(host)\r\nUser-Agent: gwnode-health\r\nAccept: */*\r\nConnection: close\r\n"
        return Array("GET \(probe.path) HTTP/1.1\r\n\(fields)\r\n".utf8)
    }

    /// Goes as far as it can without waiting; the result when there is one. Call it whenever the socket is ready.
    mutating func advance() -> ProbeResult? {
        if stage == .connecting {
            let code = Socket.pendingError(socket.raw)
            if code != 0 { return ProbeResult(failure: code) }
            stage = .shakingHands
        }
        if stage == .shakingHands {
            if let result = shakeHands() { return result }
            if stage == .shakingHands { return nil }
        }
        switch kind {
        case .tcp: return flush() ?? .connected
        case .http, .grpc: return flush() ?? receiveResponse()
        }
    }

    /// Ends with `asking` when hands are shaken, at once where there is no TLS.
    private mutating func shakeHands() -> ProbeResult? {
        guard let link else {
            let bytes = request()
            unsent += bytes
            stage = .asking
            return nil
        }
        var received: [UInt8] = []
        while true {
            wire.clear()
            let progress = received.withUnsafeBytes { bytes in
                wire.offer(bytes)
                let progress = link.shakeHands()
                if case .done = progress { _ = decrypt(link) }
                return progress
            }
            let fault: ServerFault? = if case .failed = progress { link.serverFault } else { nil }
            unsent += wire.output
            let failure = flush()
            if let fault { return .notSecured(fault) }
            if let failure { return Probe.ended(by: failure) }
            if case .done = progress {
                guard say(request()) else { return .notSecured(.closed) }
                stage = .asking
                return nil
            }
            switch receive() {
            case .bytes(let bytes): received = bytes
            case .nothing: return nil
            case .end: return .notSecured(.closed)
            case .failed(let code): return Probe.ended(by: ProbeResult(failure: code))
            }
        }
    }

    /// A backend that closes what it did not read ends a handshake by a reset.
    private static func ended(by failure: ProbeResult) -> ProbeResult {
        switch failure {
        case .failed(ECONNRESET), .failed(EPIPE): .notSecured(.closed)
        case .connected, .status, .answered, .callFailed, .failed, .notSecured, .unusableFiles, .timedOut,
            .closedWithoutResponse, .notHTTP, .inconclusive:
            failure
        }
    }

    private mutating func flush() -> ProbeResult? {
        while !unsent.isEmpty {
            let count = retryingOnInterrupt { send(socket.raw, unsent, unsent.count, Int32(MSG_NOSIGNAL)) }
            if count < 0 { return errno == EAGAIN ? nil : ProbeResult(failure: errno) }
            unsent.removeFirst(count)
        }
        return nil
    }

    private enum Received {
        case bytes([UInt8])
        case nothing
        case end
        case failed(Int32)
    }

    private func receive() -> Received {
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = retryingOnInterrupt { recv(socket.raw, &buffer, buffer.count, 0) }
        if count < 0 { return errno == EAGAIN ? .nothing : .failed(errno) }
        return count == 0 ? .end : .bytes(Array(buffer.prefix(count)))
    }

    /// Puts bytes on their way; false when they can not be secured.
    private mutating func say(_ bytes: [UInt8]) -> Bool {
        guard let link else {
            unsent += bytes
            return true
        }
        wire.clear()
        guard bytes.isEmpty || bytes.withUnsafeBytes(link.write) else { return false }
        unsent += wire.output
        return true
    }

    private mutating func receiveResponse() -> ProbeResult? {
        while true {
            if let result = judge() { return result }
            switch receive() {
            case .bytes(let bytes): if let fault = take(bytes) { return .notSecured(fault) }
            case .nothing: return nil
            case .end: return response.isEmpty ? .closedWithoutResponse : .notHTTP
            case .failed(let code): return ProbeResult(failure: code)
            }
        }
    }

    /// Nil while the status is not there.
    private mutating func judge() -> ProbeResult? {
        if call != nil {
            if response.isEmpty { return nil }
            defer { response = [] }
            if let result = call?.receive(response) { return result }
            return say(call?.takeOutput() ?? []) ? flush() : .notSecured(.closed)
        }
        guard case .http(let probe) = kind else { return nil }
        return switch StatusLine.final(in: &response) {
        case .status(let code): .status(code, isExpected: probe.statuses.contains(code))
        case .invalid: .notHTTP
        case .incomplete: nil
        }
    }

    private mutating func take(_ bytes: [UInt8]) -> ServerFault? {
        guard let link else {
            response += bytes
            return nil
        }
        return bytes.withUnsafeBytes { bytes in
            wire.clear()
            wire.offer(bytes)
            return decrypt(link)
        }
    }

    /// Adds what was offered to the wire to the response.
    private mutating func decrypt(_ link: TLSLink) -> ServerFault? {
        var part = [UInt8](repeating: 0, count: 4096)
        while true {
            switch part.withUnsafeMutableBytes({ link.read(into: $0) }) {
            case .bytes(let count): response += part[..<count]
            case .nothing, .end: return nil
            case .failed: return response.isEmpty ? link.serverFault : nil
            }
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
