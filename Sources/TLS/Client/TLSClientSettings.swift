/// The settings for outbound TLS connections. They hold only file paths; each node reads the files itself.
public struct TLSClientSettings: Hashable, Sendable {
    public enum Verification: Sendable {
        /// Any certificate is accepted, which protects against eavesdropping but not against impersonation.
        case off
        /// Any certificate of a trusted CA is accepted.
        case chain
        case chainAndName
    }

    /// The path of the PEM file with the trusted CAs, or nil to use the system's trust store.
    public var authority: String?
    /// The name that is sent as SNI and that the server's certificate must match. If nil, the certificate must match
    /// the server's IP address.
    public var serverName: String?
    public var verification: Verification
    /// The client certificate to present if the server requests one.
    public var certificate: TLSServerSettings.CertificateFiles?
    public var minimumVersion: TLSServerSettings.MinimumVersion

    public init(
        authority: String? = nil, serverName: String? = nil, verification: Verification = .chainAndName,
        certificate: TLSServerSettings.CertificateFiles? = nil,
        minimumVersion: TLSServerSettings.MinimumVersion = .tls12
    ) {
        self.authority = authority
        self.serverName = serverName
        self.verification = verification
        self.certificate = certificate
        self.minimumVersion = minimumVersion
    }

    public var verifiesCertificate: Bool { verification != .off }

    public func withDefaultServerName(_ name: String?) -> TLSClientSettings {
        var settings = self
        settings.serverName = serverName ?? name
        return settings
    }

    public var paths: [String] {
        (authority.map { [$0] } ?? []) + (certificate.map { [$0.certificate, $0.key] } ?? [])
    }
}
