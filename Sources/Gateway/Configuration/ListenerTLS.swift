import Posix
import TLS

/// How a listener is secured. Certificates and keys are files of each node, or the cluster gets them by itself.
package struct ListenerTLS: Equatable, Sendable {
    /// What browsers are told to remember, RFC 6797.
    package struct StrictTransport: Equatable, Sendable {
        /// Whole seconds.
        package var maximumAge: Nanoseconds
        package var includesSubdomains: Bool
        package var isPreloaded: Bool

        package init(maximumAge: Nanoseconds, includesSubdomains: Bool = false, isPreloaded: Bool = false) {
            self.maximumAge = maximumAge
            self.includesSubdomains = includesSubdomains
            self.isPreloaded = isPreloaded
        }

        /// The whole field line.
        package var line: String {
            "Strict-Transport-Security: max-age=\(maximumAge.count / 1_000_000_000)"
                + (includesSubdomains ? "; includeSubDomains" : "") + (isPreloaded ? "; preload" : "") + "\r\n"
        }
    }

    package var settings: TLSServerSettings
    package var strictTransport: StrictTransport?
    /// Nil: all certificates are files.
    package var acme: ACMESettings?

    package init(_ settings: TLSServerSettings, strictTransport: StrictTransport? = nil, acme: ACMESettings? = nil) {
        self.settings = settings
        self.strictTransport = strictTransport
        self.acme = acme
    }
}
