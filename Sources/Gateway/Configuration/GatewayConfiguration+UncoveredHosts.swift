import HTTP
import Model
import Posix

extension GatewayConfiguration {
    /// Each listener with `redirectCertifiedTo`, and its target.
    package var certifiedRedirects: [(plain: Listener, secure: Listener)] {
        listeners.compactMap { plain in
            listeners.first { other in other.name == plain.redirectCertifiedTo }.map { secure in (plain, secure) }
        }
    }

    /// Returns the hosts that `redirectCertifiedTo` leaves on HTTP, because no certificate for them exists or is ordered.
    package func hostsLeftOnHTTP(certifiedNames: [String: [String]]) -> [String] {
        guard listeners.contains(where: { $0.redirectCertifiedTo != nil }) else { return [] }
        var secure: GatewayConfiguration = self
        secure.listeners.removeAll { $0.redirectCertifiedTo != nil }
        return secure.hostsWithoutCertificate(certifiedNames: certifiedNames)
    }

    /// Returns the hosts that are served only over HTTPS, but for which no listener has or orders a certificate.
    ///
    /// - Parameter certifiedNames: The names in each listener's own certificates, by the listener's name.
    package func hostsWithoutCertificate(certifiedNames: [String: [String]]) -> [String] {
        guard listeners.contains(where: { $0.tls != nil }) else { return [] }
        var wanted: Set<String> = []
        var served: Set<String> = []
        for listener in listeners where listener.forwarding == nil && listener.redirectTo == nil {
            // A certificate's names do not include its IP addresses.
            let hosts: [String] = routes(of: listener).flatMap(\.hosts).compactMap(\.exactName).filter {
                isHostName($0[...])
            }
            guard let tls = listener.tls else {
                served.formUnion(hosts)
                continue
            }
            let ordered: [String] = tls.acme.map { names(of: listener, $0) } ?? []
            let covered: Set<String> = Set(
                (certifiedNames[listener.name, default: []] + ordered).map { $0.lowercased() })
            wanted.formUnion(hosts)
            served.formUnion(
                hosts.filter { host in covered.contains(host) || covered.contains("*" + host.drop { $0 != "." }) })
        }
        return wanted.subtracting(served).sorted()
    }
}
