import Posix
import TLS

/// The mutual TLS state of the admin server: the certificate that it presents and the CA whose clients it accepts.
/// Confined to the admin thread.
package final class AdminServerTLS {
    private let certificate: NodeCertificate
    private var logLimiter = LogThrottle()

    package init(_ certificate: NodeCertificate) { self.certificate = certificate }

    func session(at now: Instant) throws(TLSError) -> InMemoryTLSConnection {
        try InMemoryTLSConnection(certificate.refreshedContext(at: now), .server)
    }

    /// Returns the peer's identity after the handshake, or nil if its certificate does not belong to this cluster.
    func peerIdentity(_ session: InMemoryTLSConnection) -> ClusterCertificateSubject? {
        session.peer(in: certificate.name.cluster)
    }

    /// Logs why a connection was rejected. The log is rate-limited because anyone can trigger a rejection.
    func logRejection(_ reason: String, from peer: String) {
        guard let suppressedSuffix = logLimiter.next(at: .now()) else { return }
        Log.warning("admin: refused a connection from \(peer): \(reason)\(suppressedSuffix)")
    }

    /// The response to a client that sends plaintext HTTP to the TLS port.
    static var plaintextErrorResponse: [UInt8] {
        AdminResponse.problem(
            400, "this admin API needs TLS and a client certificate of the cluster's CA",
            hint: "use --config NODEFILE, or --ca, --certificate and --key"
        ).serialized(isPersistent: false, isForHead: false)
    }
}
