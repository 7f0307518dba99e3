import HTTP
import Model
import Node
import Posix
import TLS

/// The command-line options for the test clients of a failover drill.
struct DrillClientOptions {
    /// The only listener to test, or nil for the first with plain HTTP and the first with HTTPS.
    let listener: String?
    /// The name for the Host header and for SNI.
    let host: String?
    /// The number of connections to each listener that stay open during a fault, or nil for the default.
    let connections: Int?

    /// No connection survives the move of a loopback address, so none is opened there by default.
    func connectionCount(at address: IPAddress) -> Int { connections ?? (address.isLoopback ? 0 : 10) }
}

/// A listener that a failover drill tests, and how its clients reach it.
struct DrillListener: Sendable {
    let name: String
    var address: SocketAddress
    /// The only addresses on which the listener is served, if it names any.
    let addresses: [IPAddress]
    /// The clients' own address, or nil to let the kernel choose.
    var source: IPAddress?
    private let host: String?
    private let tls: TLSClientContext?

    /// Returns the listeners to test, of which there is at least one. Plain HTTP comes before HTTPS.
    static func select(
        from configuration: GatewayConfiguration, at ip: IPAddress, _ options: DrillClientOptions
    ) throws(CommandError) -> [DrillListener] {
        let candidates = configuration.listeners.filter { options.listener == nil || $0.name == options.listener }
        if let name = options.listener, candidates.isEmpty {
            let known = configuration.listeners.map(\.name).joined(separator: ", ")
            throw CommandError(.failure, printable("there is no listener \(name); use \(known)"))
        }
        if candidates.isEmpty {
            throw CommandError(.failure, "the cluster has no listener; the drill needs one that serves HTTP or HTTPS")
        }
        let usable = candidates.filter { obstacle(of: $0, in: configuration) == nil }
        guard !usable.isEmpty else {
            let reasons = candidates.map { "listener \($0.name) \(obstacle(of: $0, in: configuration) ?? "")" }.joined(
                separator: ", ")
            throw CommandError(
                .failure, printable("\(reasons); the drill needs a listener that serves HTTP or HTTPS to any client"))
        }
        var selected: [DrillListener] = []
        for case let listener? in [usable.first { $0.tls == nil }, usable.first { $0.tls != nil }] {
            let host = options.host ?? serverName(of: listener, in: configuration)
            let ip =
                listener.isServed(on: ip) ? ip : configuration.virtualAddresses.first(where: listener.isServed) ?? ip
            do throws(TLSError) { selected.append(try DrillListener(listener, at: ip, host: host)) } catch {
                throw CommandError(.failure, "\(error)")
            }
        }
        return selected
    }

    private static func obstacle(of listener: Listener, in configuration: GatewayConfiguration) -> String? {
        if !listener.addresses.isEmpty, !listener.addresses.contains(where: configuration.virtualAddresses.contains) {
            return "is on no virtual address"
        }
        if listener.forwarding != nil { return "forwards TCP" }
        if !listener.proxyProtocolSources.isEmpty { return "requires the PROXY protocol" }
        return listener.tls?.settings.clientCertificates?.isRequiredForAllHosts == true
            ? "requires a client certificate" : nil
    }

    /// Returns a name that a TLS listener serves, because it may refuse a handshake without one.
    private static func serverName(of listener: Listener, in configuration: GatewayConfiguration) -> String? {
        guard let tls = listener.tls else { return nil }
        let hosts = configuration.routes(of: listener).flatMap(\.hosts).compactMap(\.exactName)
        let policy: ClientCertificatePolicy? = tls.settings.clientCertificates.map { ClientCertificatePolicy($0) }
        return ((tls.acme?.names ?? []) + hosts).first { name in
            let needsCertificate: Bool = policy.map { $0.isRequired && $0.covers(name: Array(name.utf8)) } ?? false
            return isHostName(name[...]) && !needsCertificate
        }
    }

    private init(_ listener: Listener, at ip: IPAddress, host: String?) throws(TLSError) {
        name = listener.name
        address = SocketAddress(ip: ip, port: listener.port)
        addresses = listener.addresses
        self.host = host
        // The clients send no credentials and ignore the content, so any certificate will do.
        let settings = TLSClientSettings(serverName: host, verification: .off)
        tls = listener.tls == nil ? nil : try TLSClientContext(settings)
    }

    var usesTLS: Bool { tls != nil }
    var scheme: String { usesTLS ? "https" : "http" }
    var url: String { "\(scheme)://\(address)/" }
    var authority: String { host ?? "\(address)" }

    /// The time between two new connections. With a large RSA key, a handshake every 5 ms would saturate a worker.
    var requestInterval: Nanoseconds { .milliseconds(usesTLS ? 20 : 5) }

    func connect() throws(HTTPClientError) -> HTTPClientSocket {
        let socket = try HTTPClientSocket(to: address, from: source)
        guard let tls else { return socket }
        let session: InMemoryTLSConnection
        do throws(TLSError) { session = try InMemoryTLSConnection(connectingTo: "\(address.ip)", as: tls) } catch {
            throw .tlsSetupFailed(error)
        }
        try socket.startTLS(session)
        return socket
    }
}
