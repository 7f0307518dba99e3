import Configuration
import Model
import Posix

/// The names for which a node has certificates, and the hosts that this leaves without one.
struct CertificateCoverage: Sendable {
    static let subject: String = "hosts without a certificate"
    private static let maxListedHosts: Int = 3

    /// Keyed by the listener's name.
    private(set) var names: [String: [String]] = [:]
    private(set) var uncoveredHosts: [String] = []
    private var hostsLeftOnHTTP: Set<String> = []

    init() {}

    init(of configuration: GatewayConfiguration, names: [String: [String]]) {
        self.names = names
        uncoveredHosts = configuration.hostsWithoutCertificate(certifiedNames: names)
        hostsLeftOnHTTP = Set(configuration.hostsLeftOnHTTP(certifiedNames: names)).subtracting(uncoveredHosts)
    }

    /// It is only a warning, because the clients may be a CDN that verifies no names.
    var problem: ClusterProblem? { Self.problem(with: uncoveredHosts) }

    func warnings(replacing previous: CertificateCoverage) -> [String] {
        let added: [String] = Set(uncoveredHosts).subtracting(previous.uncoveredHosts).sorted()
        let plain: [String] = hostsLeftOnHTTP.subtracting(previous.hostsLeftOnHTTP).sorted()
        return [
            Self.problem(with: added).map { "\($0.summary), so \($0.effect)" },
            Self.problem(with: plain).map { "\($0.summary), so clients stay on plain HTTP" },
        ].compactMap(\.self)
    }

    private static func problem(with hosts: [String]) -> ClusterProblem? {
        guard let first = hosts.first else { return nil }
        let more: String = hosts.count > maxListedHosts ? " and \(hosts.count - maxListedHosts) more" : ""
        return ClusterProblem(
            "\(subject): \(first)", .warning,
            summary: "no certificate covers \(hosts.prefix(maxListedHosts).joined(separator: ", "))\(more)",
            effect:
                "clients get a TLS error; give the listener a certificate for each host, or list the hosts in acme.names",
            since: .now())
    }
}
