import HTTP
import Posix
import TLS

/// The protocol settings of one listener: TLS, HTTP/2, the PROXY protocol and the HTTPS redirect.
package final class ListenerSettings: @unchecked Sendable {
    /// The hash of the listener's name, by which routes match it, or 0 for an unnamed listener.
    let nameHash: UInt64
    /// The TLS configuration, or nil for a plaintext listener.
    let tlsServer: TLSServerContext?
    /// Complete header field lines that are added to responses on this listener's TLS connections.
    let addedFields: UnsafeRawBufferPointer
    /// If nonzero, the listener redirects requests to the same URL over HTTPS on this port, except on routes that are
    /// exempt from the redirect.
    let redirectPort: UInt16
    /// The only hosts that are redirected, or nil for all.
    private let redirectedHosts: CertifiedHosts?
    private let servesProxiedHTTPS: Bool
    /// The networks of the load balancers that may connect to this listener and must send a PROXY protocol header. If
    /// empty, anyone may connect and no PROXY header is expected.
    let proxyProtocolSources: [IPNetwork]
    /// Whether clients may use HTTP/2, negotiated by ALPN over TLS or with prior knowledge over plaintext.
    let acceptsHTTP2: Bool
    /// Whether connections go to backends as they are. The routing table says to which.
    let forwardsTCP: Bool
    /// Whether the listener is confined to some addresses, so that its port may be another listener's elsewhere.
    let hasOwnAddresses: Bool
    private let passthroughHosts: PassthroughHosts?

    package init(
        name: String = "", tlsServer: TLSServerContext? = nil, addedFields: String = "", redirectPort: UInt16 = 0,
        redirectedHosts: CertifiedHosts? = nil, servesProxiedHTTPS: Bool = false,
        proxyProtocolSources: [IPNetwork] = [], acceptsHTTP2: Bool = false, forwardsTCP: Bool = false,
        hasOwnAddresses: Bool = false, passthroughHosts: PassthroughHosts? = nil
    ) {
        self.nameHash = name.isEmpty ? 0 : StableHash.hash(name)
        self.tlsServer = tlsServer
        self.redirectPort = redirectPort
        self.redirectedHosts = redirectedHosts
        self.servesProxiedHTTPS = servesProxiedHTTPS
        self.forwardsTCP = forwardsTCP
        self.hasOwnAddresses = hasOwnAddresses
        self.passthroughHosts = passthroughHosts
        self.proxyProtocolSources = proxyProtocolSources
        self.acceptsHTTP2 = tlsServer?.supportsHTTP2 ?? acceptsHTTP2
        self.addedFields = UnsafeRawBufferPointer(allocateCopy(Array(addedFields.utf8)))
    }

    deinit { addedFields.deallocate() }

    package static let plain = ListenerSettings()

    /// Whether another node can take over this listener's connections from their TCP state alone.
    var allowsMigration: Bool { tlsServer == nil && proxyProtocolSources.isEmpty && !forwardsTCP }

    var allowsMigrationWithKeys: Bool { tlsServer != nil && proxyProtocolSources.isEmpty && !forwardsTCP }

    /// Returns whether a request names a host that its TLS connection must not serve (421). Browsers reuse an HTTP/2
    /// connection for all hosts in its certificate, whatever name they sent in SNI.
    @inline(__always)
    func isMisdirected(
        _ host: UnsafeRawBufferPointer, on connection: inout TLSConnectionState, isHTTP2: Bool, hasRoute: Bool
    ) -> Bool {
        guard connection.admitRequest(for: host, by: tlsServer?.clientPolicy) else { return true }
        if let passthroughHosts, connection.admission?.isMade(for: host) == false,
            passthroughHosts.isMisdirected(host, isHTTP2: isHTTP2, hasRoute: hasRoute)
        {
            return true
        }
        return isHTTP2 && tlsServer?.mayServe(host) == false
    }

    @inline(never)
    func redirect(for host: UnsafeRawBufferPointer) -> ListenerRedirect {
        guard redirectedHosts?.contains(host) != false else { return .none }
        return ListenerRedirect(
            port: redirectPort, isCacheable: redirectedHosts == nil, servesProxiedHTTPS: servesProxiedHTTPS)
    }

    func allowsPeer(_ peer: IPAddress) -> Bool {
        proxyProtocolSources.isEmpty || proxyProtocolSources.contains { $0.contains(peer) }
    }
}

/// The settings of all listeners, keyed by listening address or port.
package struct ListenerSettingsMap: Sendable {
    /// The listener settings by exact listening address. A nil value marks a listener that must not serve because its
    /// TLS setup failed.
    private var addresses: [SocketAddress: ListenerSettings?] = [:]
    private var ports: [UInt16: ListenerSettings?] = [:]

    package init() {}

    /// Sets the settings for one specific listening address. They take precedence over the settings for its port.
    package mutating func set(_ settings: ListenerSettings?, at address: SocketAddress) {
        addresses.updateValue(settings, forKey: address)
    }

    /// Sets the settings for a port on all addresses that have no settings of their own.
    package mutating func set(_ settings: ListenerSettings?, port: UInt16) { ports.updateValue(settings, forKey: port) }

    /// The settings of each listener, once.
    var listeners: [ListenerSettings] {
        var names: Set<UInt64> = []
        let all: [ListenerSettings?] = Array(addresses.values) + Array(ports.values)
        return all.compactMap(\.self).filter { names.insert($0.nameHash).inserted }
    }

    func contains(_ address: SocketAddress) -> Bool { addresses[address] != nil || ports[address.port] != nil }

    package func settings(at address: SocketAddress) -> ListenerSettings? {
        if let exactMatch = addresses[address] { return exactMatch }
        if let port = ports[address.port] { return port }
        return .plain
    }
}
