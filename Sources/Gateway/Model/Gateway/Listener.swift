import Posix

/// A port or a range of ports that serves clients.
package struct Listener: Equatable, Sendable {
    package var name: String
    package var ports: ClosedRange<UInt16>
    /// The only addresses on which it is served. If empty, these are the virtual addresses and each node's own.
    package var addresses: [IPAddress] = []
    package var servesIPv6: Bool = true
    /// The TLS settings, or nil if the gateway does not terminate TLS.
    package var tls: ListenerTLS?
    /// The name of a TLS listener to which this listener redirects its requests, or nil to serve them.
    package var redirectTo: String?
    /// The same for only those hosts that a certificate of the named listener covers.
    package var redirectCertifiedTo: String?
    /// The networks of the load balancers that may connect, each of which must send a PROXY header. If the list is
    /// empty, anyone may connect and the PROXY protocol is off.
    package var proxyProtocolSources: [IPNetwork]
    /// The proxies to trust on this listener, instead of those of the client policy.
    package var proxies: TrustedProxies?
    /// Whether the listener serves HTTP/2. If nil, it does so only with TLS.
    package var http2: Bool?
    /// Where the listener's TCP connections go, or nil if it serves HTTP.
    package var forwarding: TCPForwarding?

    package init(
        name: String, port: UInt16, tls: ListenerTLS? = nil, redirectTo: String? = nil,
        proxyProtocolSources: [IPNetwork] = [],
        http2: Bool? = nil, forwarding: TCPForwarding? = nil
    ) {
        self.name = name
        ports = port...port
        self.tls = tls
        self.redirectTo = redirectTo
        self.proxyProtocolSources = proxyProtocolSources
        self.http2 = http2
        self.forwarding = forwarding
    }

    /// The first port.
    package var port: UInt16 { ports.lowerBound }

    /// The last port of a range, or nil for a single port.
    package var lastPort: UInt16? { ports.count > 1 ? ports.upperBound : nil }

    /// The listener to which this one redirects some or all hosts.
    package var redirectTarget: String? { redirectTo ?? redirectCertifiedTo }

    package var supportsHTTP2: Bool { http2 ?? (tls != nil && forwarding == nil) }

    package func isServed(on address: IPAddress) -> Bool {
        addresses.isEmpty ? servesIPv6 || address.isIPv4 : addresses.contains(address)
    }

    package func endpoints(on address: IPAddress) -> [SocketAddress] {
        ports.map { SocketAddress(ip: address, port: $0) }
    }

    /// Returns whether a client of this host and port arrives here. A host name may stand for any address.
    package func accepts(host: String, port: UInt16) -> Bool {
        ports.contains(port) && IPAddress(host.filter { $0 != "[" && $0 != "]" }).map(isServed) != false
    }
}

extension GatewayConfiguration {
    /// The first port of each listener that is served on the nodes' own addresses, by name.
    package var portsOnOwnAddresses: [String: UInt16] {
        Dictionary(listeners.filter(\.addresses.isEmpty).map { ($0.name, $0.port) }) { first, _ in first }
    }
}

extension NodeConfiguration {
    /// Returns the endpoints that `listen` gives a listener. For a range of ports, it names the first.
    package func ownEndpoints(of listener: Listener) -> [SocketAddress] {
        guard let first = listen[listener.name] else { return [] }
        return (first.port...UInt16.max).prefix(listener.ports.count).map { SocketAddress(ip: first.ip, port: $0) }
    }
}
