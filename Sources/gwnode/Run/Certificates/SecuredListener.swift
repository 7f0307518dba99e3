import Posix
import TLS

/// What a listener is secured with, and what that was made of.
package struct SecuredListener {
    package typealias KeyPair = TLSServerSettings.KeyPair

    package let server: TLSServer
    package let certificates: [ServerCertificate]
    /// Nil where no client is asked for a certificate.
    package let clients: ClientAuthorities?
    /// Files that a new configuration has brought and that can not be used: the certificates that there were before it go on
    /// until they can.
    package let bridged: Set<KeyPair>
    private let wanted: [KeyPair]

    /// - Parameters:
    ///   - certificates: what can be used of those that the settings name.
    ///   - managed: those that the cluster got by itself for this listener; nil where it gets none, so that without a
    ///     certificate nobody may be served.
    ///   - challenge: for an authority that asks for it.
    ///   - clients: nil also when they can not be used.
    ///   - former: what the listener was secured with until now.
    /// - Returns: nil when nobody may be served.
    package init?(
        _ name: String, _ settings: TLSServerSettings, certificates: [KeyPair: ServerCertificate],
        managed: [ServerCertificate]? = nil, challenge: ChallengeCertificate? = nil, clients: ClientAuthorities?,
        former: SecuredListener?, tickets: TicketKeys
    ) {
        var settings = settings
        if clients == nil {
            if settings.clientCertificates?.mode == .required { return nil }
            // Whom nobody can vouch for is served like one who shows nothing.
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
        do throws(TLSFailure) {
            server = try TLSServer(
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
