import Posix
import TLS

/// The TLS settings of a listener. Certificates and keys come from files on each node, from
/// `gwnode certificates add`, or through ACME.
package struct ListenerTLS: Equatable, Sendable {
    /// The HTTP Strict Transport Security policy that is sent to browsers (RFC 6797).
    package struct HSTSPolicy: Equatable, Sendable {
        /// The `max-age` of the HSTS policy, which is sent in whole seconds.
        package var maximumAge: Nanoseconds
        package var includesSubdomains: Bool
        package var isPreloaded: Bool

        package init(maximumAge: Nanoseconds, includesSubdomains: Bool = false, isPreloaded: Bool = false) {
            self.maximumAge = maximumAge
            self.includesSubdomains = includesSubdomains
            self.isPreloaded = isPreloaded
        }

        /// The complete `Strict-Transport-Security` field line, including CRLF.
        package var headerLine: String {
            "Strict-Transport-Security: max-age=\(maximumAge.count / 1_000_000_000)"
                + (includesSubdomains ? "; includeSubDomains" : "") + (isPreloaded ? "; preload" : "") + "\r\n"
        }
    }

    /// A certificate from `gwnode certificates add`.
    package struct StoredCertificateReference: Equatable, Sendable {
        package var name: String
        /// The index among all of the listener's `certificates`, of which the first is the default.
        package var position: Int

        package init(name: String, position: Int) {
            self.name = name
            self.position = position
        }
    }

    package var settings: TLSServerSettings
    package var storedCertificates: [StoredCertificateReference] = []
    package var strictTransport: HSTSPolicy?
    /// The ACME settings, or nil if all certificates come from files.
    package var acme: ACMESettings?

    package init(_ settings: TLSServerSettings, strictTransport: HSTSPolicy? = nil, acme: ACMESettings? = nil) {
        self.settings = settings
        self.strictTransport = strictTransport
        self.acme = acme
    }
}

extension GatewayConfiguration {
    /// Returns the hosts and wildcards that the listener's routes or the server's certificates name.
    package func serverNames(of listener: Listener, _ server: TLSServerContext) -> Set<String> {
        let routed: [String] = routes(of: listener).flatMap(\.hosts).compactMap { $0.exactName ?? $0.wildcardName }
        return Set(routed + server.configuredNames)
    }
}
