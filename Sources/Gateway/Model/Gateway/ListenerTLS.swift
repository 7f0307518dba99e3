import Posix
import TLS

/// The TLS settings of a listener. Certificates and keys come from files on each node, or the cluster obtains them
/// through ACME.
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

    package var settings: TLSServerSettings
    package var strictTransport: HSTSPolicy?
    /// The ACME settings, or nil if all certificates come from files.
    package var acme: ACMESettings?

    package init(_ settings: TLSServerSettings, strictTransport: HSTSPolicy? = nil, acme: ACMESettings? = nil) {
        self.settings = settings
        self.strictTransport = strictTransport
        self.acme = acme
    }
}
