import Posix
import TLS

/// A listener's TLS server context, and the certificates that it was built from.
package struct ListenerTLSState {
    package typealias KeyPair = TLSServerSettings.CertificateFiles

    package let server: TLSServerContext
    package let certificates: [ServerCertificate]
    /// The CAs that verify client certificates. Nil if the listener does not request client certificates.
    package let clients: ClientCABundle?
    /// The newly configured key pairs that cannot be loaded. The listener keeps serving its previous certificates until
    /// these load.
    package let bridged: Set<KeyPair>
    private let wanted: [KeyPair]

    /// - Parameters:
    ///   - certificates: The configured key pairs that could be loaded.
    ///   - managed: The listener's ACME certificates, or nil if it does not use ACME. Without ACME, at least one
    ///     certificate is required.
    ///   - challenge: The certificate for a pending TLS-ALPN-01 challenge.
    ///   - clients: The client CAs, or nil if none are configured or they cannot be loaded.
    ///   - previous: The listener's TLS state until now.
    /// - Returns: Nil if the listener must not serve clients.
    package init?(
        _ name: String, _ settings: TLSServerSettings, certificates: [KeyPair: ServerCertificate],
        managed: [ServerCertificate]? = nil, challenge: ACMEChallengeCertificate? = nil, clients: ClientCABundle?,
        former: ListenerTLSState?, tickets: SessionTicketKeyRing
    ) {
        var settings = settings
        if clients == nil {
            if settings.clientCertificates?.mode == .required { return nil }
            // Without a CA, client certificates cannot be verified, so treat every client as one without a certificate.
            settings.clientCertificates = nil
        }
        var usable = settings.certificates.compactMap { certificates[$0] }
        var bridged: Set<KeyPair> = []
        if let former {
            bridged = Set(settings.certificates).filter { files in
                certificates[files] == nil && (!former.wanted.contains(files) || former.bridged.contains(files))
            }
            if !bridged.isEmpty {
                usable += former.certificates.filter { one in
                    one.files != nil && !usable.contains { $0.files == one.files }
                }
            }
        }
        usable += managed ?? []
        if usable.isEmpty, managed == nil { return nil }
        do throws(TLSError) {
            server = try TLSServerContext(
                settings, usable, clients: clients, name: name, tickets: tickets, challenge: challenge)
        } catch {
            Log.error("tls: cannot serve TLS on listener \(name): \(error)")
            return nil
        }
        self.certificates = usable
        self.clients = clients
        self.bridged = bridged
        wanted = settings.certificates
    }
}
