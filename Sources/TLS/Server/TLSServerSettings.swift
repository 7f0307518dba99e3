import COpenSSL

/// The TLS settings of a listener. They hold only file paths; each node reads the files itself.
package struct TLSServerSettings: Equatable, Sendable {
    package enum MinimumVersion: String, CaseIterable, Sendable {
        case tls12 = "1.2"
        case tls13 = "1.3"

        var openSSLVersion: Int32 {
            switch self {
            case .tls12: TLS1_2_VERSION
            case .tls13: TLS1_3_VERSION
            }
        }
    }

    /// The cipher profiles of Mozilla's "Server Side TLS", https://wiki.mozilla.org/Security/Server_Side_TLS.
    package enum Profile: String, CaseIterable, Sendable {
        case intermediate
        /// Allows only TLS 1.3.
        case modern
    }

    package enum UnknownNamePolicy: String, CaseIterable, Sendable {
        /// Presents the first certificate if none matches the client's SNI name.
        case firstCertificate = "default"
        /// Aborts the handshake with an unrecognized_name alert if no certificate matches or the client sends no SNI.
        case refuse
    }

    /// The paths of a PEM certificate chain and its private key.
    package struct CertificateFiles: Hashable, Sendable {
        package var certificate: String
        package var key: String

        package init(certificate: String, key: String) {
            self.certificate = certificate
            self.key = key
        }
    }

    package struct ClientCertificates: Equatable, Sendable {
        package enum Mode: String, CaseIterable, Sendable {
            case optional
            case required
        }

        /// The path of the PEM file with the CAs that issue client certificates.
        package var authority: String
        package var mode: Mode

        package init(authority: String, mode: Mode) {
            self.authority = authority
            self.mode = mode
        }
    }

    /// The listener's certificates, of which there is at least one.
    package var certificates: [CertificateFiles]
    package var minimumVersion: MinimumVersion
    package var profile: Profile
    package var unknownName: UnknownNamePolicy
    package var clientCertificates: ClientCertificates?
    package var issuesTickets: Bool
    package var supportsHTTP2: Bool

    package init(
        certificates: [CertificateFiles], minimumVersion: MinimumVersion = .tls12, profile: Profile = .intermediate,
        unknownName: UnknownNamePolicy = .firstCertificate, clientCertificates: ClientCertificates? = nil,
        issuesTickets: Bool = true, supportsHTTP2: Bool = true
    ) {
        self.certificates = certificates
        self.minimumVersion = minimumVersion
        self.profile = profile
        self.unknownName = unknownName
        self.clientCertificates = clientCertificates
        self.issuesTickets = issuesTickets
        self.supportsHTTP2 = supportsHTTP2
    }

    package var paths: [String] {
        certificates.flatMap { [$0.certificate, $0.key] } + (clientCertificates.map { [$0.authority] } ?? [])
    }
}
