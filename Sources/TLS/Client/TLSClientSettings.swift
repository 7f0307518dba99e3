/// The settings for outbound TLS connections. They hold only file paths; each node reads the files itself.
public struct TLSClientSettings: Hashable, Sendable {
    /// The path of the PEM file with the trusted CAs, or nil to use the system's trust store.
    public var authority: String?
    /// The name that is sent as SNI and that the server's certificate must match. If nil, the certificate must match
    /// the server's IP address.
    public var serverName: String?
    /// If false, any server certificate is accepted, which protects against eavesdropping but not against
    /// impersonation.
    public var verifiesCertificate: Bool
    /// The client certificate to present if the server requests one.
    public var certificate: TLSServerSettings.CertificateFiles?
    public var minimumVersion: TLSServerSettings.MinimumVersion

    public init(
        authority: String? = nil, serverName: String? = nil, verifiesCertificate: Bool = true,
        certificate: TLSServerSettings.CertificateFiles? = nil,
        minimumVersion: TLSServerSettings.MinimumVersion = .tls12
    ) {
        self.authority = authority
        self.serverName = serverName
        self.verifiesCertificate = verifiesCertificate
        self.certificate = certificate
        self.minimumVersion = minimumVersion
    }

    public func withDefaultServerName(_ name: String?) -> TLSClientSettings {
        var settings = self
        settings.serverName = serverName ?? name
        return settings
    }

    public var paths: [String] {
        (authority.map { [$0] } ?? []) + (certificate.map { [$0.certificate, $0.key] } ?? [])
    }
}
