/// The settings for outbound TLS connections. They hold only file paths; each node reads the files itself.
package struct TLSClientSettings: Hashable, Sendable {
    /// The path of the PEM file with the trusted CAs, or nil to use the system's trust store.
    package var authority: String?
    /// The name that is sent as SNI and that the server's certificate must match. If nil, the certificate must match
    /// the server's IP address.
    package var serverName: String?
    /// If false, any server certificate is accepted, which protects against eavesdropping but not against
    /// impersonation.
    package var verifiesCertificate: Bool
    /// The client certificate to present if the server requests one.
    package var certificate: TLSServerSettings.CertificateFiles?
    package var minimumVersion: TLSServerSettings.MinimumVersion

    package init(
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

    package func withDefaultServerName(_ name: String?) -> TLSClientSettings {
        var settings = self
        settings.serverName = serverName ?? name
        return settings
    }

    package var paths: [String] {
        (authority.map { [$0] } ?? []) + (certificate.map { [$0.certificate, $0.key] } ?? [])
    }
}
