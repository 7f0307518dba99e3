import Proxy
import TLS

/// The certificates that a listener should serve and this node cannot load. Their hosts are still redirected to HTTPS,
/// because their clients would otherwise send passwords and cookies in the clear.
struct LostCertificates {
    private var names: [String] = []
    /// Whether a certificate itself is missing, and not only its key, so that it could be for any host.
    private var hasUnknownNames: Bool = false

    /// - Parameter chain: The certificate and its intermediates, or nil if they cannot be read.
    mutating func add(_ chain: [Certificate]?) {
        add(names: chain?.first?.serverNames)
    }

    /// - Parameter lost: The hosts and wildcards of a certificate, or nil if they are unknown.
    mutating func add(names lost: [String]?) {
        names += (lost ?? []).map { $0.lowercased() }
        hasUnknownNames = hasUnknownNames || lost == nil
    }

    /// Returns the hosts of these certificates, together with those that the listener can serve.
    func hosts(adding served: [String] = []) -> CertifiedHosts {
        CertifiedHosts(names + served, includesAllNames: hasUnknownNames)
    }
}
