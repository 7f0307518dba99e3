import Model
import Posix
import TLS

/// The response body of `GET /v1/listeners`, in file order.
package struct ListenersDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var name: String
        package var port: UInt16
        /// The last port of a range. Absent for a single port.
        package var lastPort: UInt16?
        /// The only addresses on which the listener is served. Absent if it is served on all.
        package var addresses: [String]?
        package var http2: Bool
        /// The name of the listener to which this one redirects its requests. Absent if it serves them.
        package var redirectTo: String?
        /// The same for a listener that redirects only the hosts that have a certificate.
        package var redirectCertifiedTo: String?
        /// The networks that must send a PROXY header. It is empty if the PROXY protocol is off.
        package var proxyProtocol: [String]
        /// Absent for a listener without TLS.
        package var tls: TLSSettings?
        /// The upstreams that get the listener's TCP connections. Absent for a listener that serves HTTP.
        package var forwardTo: [Destination]?
    }

    package struct Destination: Codable, Sendable {
        /// The pattern for the server name with TLS passthrough. Absent otherwise.
        package var serverName: String?
        package var upstream: String
    }

    package struct TLSSettings: Codable, Sendable {
        package var minimumVersion: String
        /// The paths of certificate files, followed by the names of stored certificates.
        package var certificates: [String]
        /// Whether the listener also gets certificates through ACME.
        package var acme: Bool
        /// `optional` or `required`. Absent if clients are not asked for a certificate.
        package var clientCertificates: String?
    }

    package var listeners: [Entry]

    package init(_ listeners: [Listener]) { self.listeners = listeners.map(Entry.init) }
}

extension ListenersDocument.Entry {
    fileprivate init(_ listener: Listener) {
        self.init(
            name: listener.name, port: listener.port, lastPort: listener.lastPort,
            addresses: listener.addresses.isEmpty ? nil : listener.addresses.map(\.description),
            http2: listener.supportsHTTP2, redirectTo: listener.redirectTo,
            redirectCertifiedTo: listener.redirectCertifiedTo,
            proxyProtocol: listener.proxyProtocolSources.map(\.description),
            tls: listener.tls.map(ListenersDocument.TLSSettings.init),
            forwardTo: listener.forwarding.map(Self.destinations))
    }

    private static func destinations(of forwarding: TCPForwarding) -> [ListenersDocument.Destination] {
        switch forwarding.destination {
        case .upstream(let name): [.init(upstream: name)]
        case .byServerName(let upstreams):
            upstreams.map { ($0.key.description, $0.value) }.sorted(by: <).map { .init(serverName: $0, upstream: $1) }
        }
    }
}

extension ListenersDocument.TLSSettings {
    fileprivate init(_ tls: ListenerTLS) {
        let settings = tls.settings
        let minimumVersion = settings.profile == .modern ? .tls13 : settings.minimumVersion
        self.init(
            minimumVersion: minimumVersion.rawValue,
            certificates: settings.certificates.map(\.certificate) + tls.storedCertificates.map(\.name),
            acme: tls.acme != nil, clientCertificates: settings.clientCertificates?.mode.rawValue)
    }
}
