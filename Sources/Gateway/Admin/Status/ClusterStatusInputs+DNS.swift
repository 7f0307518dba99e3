import Control
import Model
import Posix

extension ClusterStatusInputs {
    /// The resolution status of the backends' DNS names, as reported by the leader, which resolves them for the
    /// cluster. Falls back to this node's own results if the leader has sent none.
    private var dnsReports: [DNSResolutionStatus] {
        let leaderReports = aliveExtensions.first { $0.node == leader }?.report.dnsReports ?? []
        return leaderReports.isEmpty ? localExtension.dnsReports : leaderReports
    }

    func dnsNameDocuments(of upstream: Upstream) -> [StatusDocument.Name]? {
        if upstream.names.isEmpty { return nil }
        let reports = dnsReports
        return upstream.names.map { name in
            let report = reports.first { $0.name == name.name.text }
            let backends = upstream.backends.filter { backend in
                backend.name == name.serverName && (name.port == 0 || backend.address.socketAddress?.port == name.port)
            }
            let age = report?.answeredAt.map { WallTime.now().millisecondsSince1970 - $0.millisecondsSince1970 }
            return StatusDocument.Name(
                name: name.description, addresses: backends.map(\.address.description),
                ageSeconds: age.map { Int(max($0, 0) / 1000) }, problem: report?.problem)
        }
    }
}
