import HTTP
import Posix
import TLS

/// A named group of backends that serve the same requests.
package struct Upstream: Equatable, Sendable {
    package var name: String
    package var algorithm: BalancingAlgorithm
    /// The backends with known IP addresses or Unix sockets. Addresses are unique within the upstream.
    package var backends: [Backend]
    /// The backends that are configured by DNS name. In the routing table, their resolved addresses are added to
    /// `backends`.
    package var names: [BackendDNSName]
    /// The Kubernetes Services among the backends. In the routing table, their endpoints are added to `backends`.
    package var kubernetes: [KubernetesBackend] = []
    /// The active health check. If nil, backends count as usable until requests to them fail.
    @Indirect package var health: HealthCheck? = nil
    package var timeouts: UpstreamTimeouts
    /// The number of other backends that a request may be retried on after the first one fails, 0…10. A request is only
    /// retried if it was never sent, or if it is idempotent and no byte of a response arrived.
    package var retries: Int
    package var retry: RetryPolicy
    package var ejection: EjectionPolicy
    package var limits: UpstreamConcurrencyLimits
    /// The time over which a recovered backend ramps up to its full share of requests. Zero disables slow start.
    package var slowStart: Nanoseconds
    /// The sticky session settings. If nil, the balancing algorithm alone picks the backend for each request.
    @Indirect package var sticky: StickySessionSettings? = nil
    /// The autoscaling policy, or nil if autoscaling is off.
    @Indirect package var scaling: ScalingPolicy? = nil
    /// The version of the PROXY header to send to backends, or nil to send none.
    package var proxyProtocol: ProxyHeaderVersion?
    /// The TLS settings for backend connections, or nil for plain TCP.
    @Indirect package var tls: TLSClientSettings? = nil
    package var version: BackendProtocol
    package var http2 = BackendHTTP2Settings.standard
    /// Applies only if `version` is `fastcgi`.
    package var fastCGI = FastCGISettings()
    /// When the tunnels to a lost backend are closed, or nil if the gateway file does not say.
    package var tunnelClosing: TunnelClosingDelay?
    package var sourceAddress = TunnelSourceAddress.node
    /// Whether a Kerberos ticket authenticates only its own request, so that its connection may be shared.
    package var isKerberosPerRequest = false
    /// The networks to which a grant confines the backends, or nil if they may be anywhere.
    package var grantedNetworks: [IPNetwork]?
    /// The check of a stored part whose program is not granted. It applies only below feature level 5.
    @Indirect package var ungrantedCheck: HealthCheck? = nil

    package init(
        name: String, algorithm: BalancingAlgorithm = .roundRobin, backends: [Backend],
        health: HealthCheck? = .standard, timeouts: UpstreamTimeouts = .standard,
        retries: Int = Upstream.defaultRetries, retry: RetryPolicy = .standard, ejection: EjectionPolicy = .standard,
        limits: UpstreamConcurrencyLimits = .standard, slowStart: Nanoseconds = .zero,
        sticky: StickySessionSettings? = nil, scaling: ScalingPolicy? = nil, proxyProtocol: ProxyHeaderVersion? = nil,
        tls: TLSClientSettings? = nil, version: BackendProtocol = .http1, names: [BackendDNSName] = []
    ) {
        self.name = name
        self.algorithm = algorithm
        self.backends = backends
        self.names = names
        self.health = health
        self.timeouts = timeouts
        self.retries = retries
        self.retry = retry
        self.ejection = ejection
        self.limits = limits
        self.slowStart = slowStart
        self.sticky = sticky
        self.scaling = scaling
        self.proxyProtocol = proxyProtocol
        self.tls = tls
        self.version = version
    }

    /// Creates an upstream from the gateway file's backend list, in which all kinds of entries are mixed.
    package init(
        name: String, algorithm: BalancingAlgorithm, entries: [BackendEntry], health: HealthCheck?,
        timeouts: UpstreamTimeouts, retries: Int, retry: RetryPolicy, ejection: EjectionPolicy,
        limits: UpstreamConcurrencyLimits, tunnelClosing: TunnelClosingDelay?,
        slowStart: Nanoseconds, sticky: StickySessionSettings?, scaling: ScalingPolicy?,
        proxyProtocol: ProxyHeaderVersion?,
        tls: TLSClientSettings?, version: BackendProtocol, http2: BackendHTTP2Settings,
        sourceAddress: TunnelSourceAddress, isKerberosPerRequest: Bool
    ) {
        self.init(
            name: name, algorithm: algorithm, backends: Self.addresses(in: entries), health: health, timeouts: timeouts,
            retries: retries, retry: retry, ejection: ejection, limits: limits, slowStart: slowStart, sticky: sticky,
            scaling: scaling, proxyProtocol: proxyProtocol, tls: tls, version: version,
            names: Self.names(in: entries))
        for case .kubernetes(let service) in entries { kubernetes.append(service) }
        self.tunnelClosing = tunnelClosing
        self.http2 = http2
        self.sourceAddress = sourceAddress
        self.isKerberosPerRequest = isKerberosPerRequest
    }

    package static let defaultRetries = 2

    /// The DNS names and Kubernetes Services among the backends, as the gateway file has them.
    package var discoveredEntries: [String] { names.map(\.description) + kubernetes.map(\.service.description) }

    /// The TLS settings with which health checks connect, or nil for plaintext.
    package var healthCheckTLS: TLSClientSettings? {
        guard let health else { return nil }
        return health.security == nil && health.port == nil ? tls : health.tls
    }

    /// The TLS settings that the upstream states, each with its key path in the gateway file.
    package var tlsSettings: [(key: String, settings: TLSClientSettings)] {
        [("tls", tls), ("health.tls", health?.tls)].compactMap { key, settings in settings.map { (key, $0) } }
    }
}

/// The protocol that an upstream's backends speak. The raw value is the keyword in the gateway file.
package enum BackendProtocol: String, Hashable, Sendable, CaseIterable {
    case http1
    /// Uses HTTP/2, multiplexing many requests over shared connections.
    case http2
    /// Uses the version that the backend selects through ALPN, or HTTP/1.1 without TLS.
    case auto
    case fastcgi

    package var allowsHTTP2: Bool { self == .http2 || self == .auto }
}

/// The load-balancing algorithm of an upstream. The raw value is the keyword in the gateway file and the admin API.
package enum BalancingAlgorithm: String, Hashable, Sendable, CaseIterable {
    /// Smooth weighted round robin. With equal weights, the backends strictly take turns.
    case roundRobin = "round-robin"
    /// Picks a backend at random, with probability proportional to its weight.
    case random = "random"
    /// Works like `roundRobin`, but every backend must state its weight so that none is forgotten.
    case weighted = "weighted"
    /// Picks the backend with the fewest requests in flight relative to its weight.
    case leastConnections = "least-connections"
    /// Draws two backends at random and picks the one with fewer requests in flight relative to its weight.
    case leastRequestP2C = "least-request-p2c"
    /// Draws two backends at random and picks the one expected to respond sooner, based on recent latency and requests
    /// in flight.
    case peakEWMA = "peak-ewma"
    /// Hashes the client address consistently, so that a client gets the same backend on every node.
    case ipHash = "ip-hash"
    /// Uses one backend at a time, which the cluster selects and keeps for as long as it is healthy.
    case failover = "failover"
}

/// One server of an upstream.
package struct Backend: Equatable, Sendable {
    package var address: BackendAddress
    /// The backend's share of requests relative to the other backends, 1…1000.
    package var weight: Int
    /// Whether the backend only gets requests when no regular backend is available.
    package var isBackup: Bool
    /// The DNS name that resolved to this backend, or nil if it was specified by IP address.
    package var name: String?

    package init(address: SocketAddress, weight: Int = 1, isBackup: Bool = false, name: String? = nil) {
        self.address = .tcp(address)
        self.weight = weight
        self.isBackup = isBackup
        self.name = name
    }

    package init(socket: UnixSocketPath, weight: Int = 1, isBackup: Bool = false) {
        address = .unix(socket)
        self.weight = weight
        self.isBackup = isBackup
    }

    /// The default name for TLS and for the `Host` of health checks, or nil if the IP address is used.
    package var serverName: String? { address.isUnix ? "localhost" : name }
}

package struct UpstreamTimeouts: Equatable, Sendable {
    /// The timeout for establishing the TCP connection, including the TLS handshake.
    package var connect: Nanoseconds
    /// The timeout from the last byte of the request to the head of the response.
    package var response: Nanoseconds
    /// The maximum time without a byte in either direction while a body is being transferred.
    package var idle: Nanoseconds
    /// The time for which an idle backend connection stays in the pool.
    package var keepAlive: Nanoseconds
    /// The timeout from the request head to the last byte of the response, including retries and backoff, or nil for no
    /// limit. It does not apply to tunnels.
    package var total: Nanoseconds?
    /// The time for which a route's clients may pause in a request body. If it is set, no minimum rate applies.
    package var upload: Nanoseconds?

    package init(
        connect: Nanoseconds, response: Nanoseconds, idle: Nanoseconds, keepAlive: Nanoseconds = .seconds(30),
        total: Nanoseconds? = nil, upload: Nanoseconds? = nil
    ) {
        self.connect = connect
        self.response = response
        self.idle = idle
        self.keepAlive = keepAlive
        self.total = total
        self.upload = upload
    }

    package static let standard = UpstreamTimeouts(
        connect: .milliseconds(1500), response: .seconds(60), idle: .seconds(60))
}

/// One element of an upstream's `backends`: an IP address, a DNS name or a Kubernetes Service.
package enum BackendEntry: Sendable {
    case address(Backend)
    case name(BackendDNSName)
    case kubernetes(KubernetesBackend)
}

extension Upstream {
    static func names(in entries: [BackendEntry]) -> [BackendDNSName] {
        entries.compactMap { entry in
            guard case .name(let name) = entry else { return nil }
            return name
        }
    }

    static func addresses(in entries: [BackendEntry]) -> [Backend] {
        entries.compactMap { entry in
            guard case .address(let backend) = entry else { return nil }
            return backend
        }
    }
}

extension HealthCheck {
    mutating func resolveSecrets(with resolver: inout SecretResolver) {
        switch probe {
        case .sendExpect(var sendExpect):
            guard case .text(var text) = sendExpect.send else { return }
            resolver.resolve(&text)
            sendExpect.send = .text(text)
            probe = .sendExpect(sendExpect)
        case .http(var http):
            for index in http.headers.indices { resolver.resolve(&http.headers[index].value) }
            probe = .http(http)
        case .tcp, .grpc, .mysql, .postgresql, .program: break
        }
    }
}
