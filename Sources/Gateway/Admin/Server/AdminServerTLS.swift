import Posix
import TLS

/// The TLS state of an admin server. Confined to the admin thread.
package final class AdminServerTLS {
    package enum Credentials {
        /// Clients must present a certificate from the CA of this one.
        case mutual(NodeCertificate)
        /// Clients are not asked for a certificate.
        case serverOnly(ReloadableServerCertificate)
    }

    private let credentials: Credentials
    private var logLimiter = LogThrottle()

    package init(_ credentials: Credentials) { self.credentials = credentials }

    var requiresClientCertificate: Bool {
        switch credentials {
        case .mutual: true
        case .serverOnly: false
        }
    }

    func session() throws(TLSError) -> InMemoryTLSConnection {
        switch credentials {
        case .mutual(let certificate): try InMemoryTLSConnection(certificate.context, .server)
        case .serverOnly(let certificate): try InMemoryTLSConnection(certificate.context, .server)
        }
    }

    /// Returns the peer's identity after the handshake, or nil if it has no certificate of this cluster.
    func peerIdentity(_ session: InMemoryTLSConnection) -> ClusterCertificateSubject? {
        switch credentials {
        case .mutual(let certificate): session.peer(in: certificate.name.cluster)
        case .serverOnly: nil
        }
    }

    /// Logs why a connection was rejected. The log is rate-limited because anyone can trigger a rejection.
    func logRejection(_ reason: String, from peer: String) {
        guard let suppressedSuffix = logLimiter.next(at: .now()) else { return }
        Log.warning("admin: refused a connection from \(peer): \(reason)\(suppressedSuffix)")
    }

    /// The response to a client that sends plaintext HTTP to the TLS port.
    var plaintextErrorResponse: [UInt8] {
        let response: AdminResponse =
            switch credentials {
            case .mutual:
                .problem(
                    400, "this admin API needs TLS and a client certificate of the cluster's CA",
                    hint: "use --config with a node file, or --ca, --certificate and --key")
            case .serverOnly:
                .problem(400, "this admin API needs TLS and a token", hint: "use https://, or --ca and --token-file")
            }
        return response.serialized(isPersistent: false, isForHead: false)
    }
}
