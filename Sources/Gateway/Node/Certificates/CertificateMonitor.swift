import Admin
import Configuration
import Glibc
import Model
import Posix
import Proxy
import Synchronization
import TLS
import VirtualIP

/// Reports certificates that are unusable or expire soon: once in the log, and in the status for as long as the problem
/// lasts. Confined to the control thread.
struct CertificateMonitor {
    private static let checkIntervalSeconds: Int = 60

    private let node: NodeConfiguration
    private let dataPlane: DataPlaneState
    private var logged: Set<String> = []
    private var hasClockSkew: Bool = false
    private var nextCheck = Instant.zero
    private var nextPermissionCheck = Instant.zero
    /// The expiry times of this node's own TLS certificate and its CA, cached for monitoring only. Raft and the admin
    /// API load these files separately.
    private var nodeCertificate: CertificateFileCache<NodeCertificateFiles, [CertificateExpiry]>

    init(_ node: NodeConfiguration, _ dataPlane: DataPlaneState) {
        (self.node, self.dataPlane) = (node, dataPlane)
        nodeCertificate = CertificateFileCache(
            paths: { [$0.authority, $0.certificate, $0.key] },
            read: { files throws(TLSError) in
                let certificate = try NodeCertificate(files, name: node.certificateName, at: .now())
                return [
                    CertificateExpiry(file: files.certificate, seconds: certificate.expirySeconds),
                    CertificateExpiry(file: files.authority, latestOf: try PEMFile.certificates(files.authority)),
                ]
            })
        nodeCertificate.setSources(node.certificate.map { [$0] } ?? [])
    }

    /// Reloads this node's own certificate if its files have changed. Returns whether all certificates should be
    /// checked for problems now: after such a change, and periodically because one may be nearing its expiry.
    mutating func reloadAndTestIfDue() -> Bool {
        if Instant.now() >= nextPermissionCheck {
            nextPermissionCheck = .now() + .seconds(1)
            NodeTrustFiles(dataDirectory: node.dataDirectory).restrictKeyPermissions()
            retryNodeCertificate()
        }
        if case let current = dataPlane.hasClockSkew.load(ordering: .relaxed), current != hasClockSkew {
            (hasClockSkew, nextCheck) = (current, .zero)
        }
        return nodeCertificate.refresh() || Instant.now() >= nextCheck
    }

    /// A load can fail for lack of a thread or descriptor, which no change of the files would reveal.
    private mutating func retryNodeCertificate() {
        guard nodeCertificate.entries.values.contains(where: { $0.problem?.isUnresponsive == false }) else { return }
        nodeCertificate.reload()
        if nodeCertificate.entries.values.allSatisfy({ $0.problem == nil }) { nextCheck = .zero }
    }

    mutating func checkCertificates(of listeners: ListenerTLSController, _ upstreams: UpstreamTLSController) {
        let now = time(nil)
        let ofClients: [CertificateProblem] = listeners.problems(at: now) + upstreams.problems(at: now)
        let problems = ofClients + (isNodeCertificateInUse ? nodeCertificateProblems(at: now) : [])
        let coverage: CertificateCoverage = listeners.coverage
        let uncovered: [ClusterProblem] = coverage.problem.map { [$0] } ?? []
        logNew(problems.map(\.problem) + uncovered)
        let report: LocalNodeVitals = dataPlane.vitals
        // An expiry must not move the addresses to a node whose clock is merely behind.
        let failures: Int = ofClients.count { $0.failsClients && ($0.isUnusable || !hasClockSkew) }
        report.record(
            .unusableCertificate, count: failures,
            problems: problems.map(\.problem).sorted { $0.severity > $1.severity },
            replacing: CertificateProblem.subjectPrefix)
        report.record(
            .hostWithoutCertificate, count: coverage.uncoveredHosts.count, problems: uncovered,
            replacing: CertificateCoverage.subject)
        report.update { [digests = listeners.fileDigests] in $0.fileDigests = digests }
        let expiries =
            listeners.expiries(at: now) + upstreams.expiries + nodeCertificate.entries.values.flatMap { $0.value ?? [] }
        // All nodes must notice an expiry together, or the first one would hand its addresses over.
        let untilExpiries: [Int] = expiries.map { $0.seconds - now }.filter { $0 > 0 }
        nextCheck = .now() + .seconds(UInt64(min(untilExpiries.min() ?? .max, Self.checkIntervalSeconds)))
        let interimExpiries = listeners.interimExpiries
        let revocationListUpdates = listeners.revocationListUpdates
        let servers: [String: TLSServerContext] = listeners.servers
        let lostHosts: [String: CertifiedHosts] = listeners.hostsOfLostCertificates
        dataPlane.withState { state in
            state.tlsServers = servers
            state.hostsOfLostCertificates = lostHosts
            state.problems = problems.filter(\.isUnusable).map(\.problem.summary)
            state.fallbackProblem = problems.first(where: \.usesPreviousFiles)?.problem.summary
            state.certificateCoverage = coverage
            state.certificateExpiries = expiries
            state.revocationListUpdates = revocationListUpdates
            state.interimCertificateExpiries = interimExpiries
        }
    }

    private mutating func logNew(_ problems: [ClusterProblem]) {
        var texts: Set<String> = []
        for problem in problems {
            let text = "tls: \(problem.summary); \(problem.effect)"
            guard texts.insert(text).inserted, !logged.contains(text) else { continue }
            if problem.severity == .warning { Log.warning(text) } else { Log.error(text) }
        }
        logged = texts
    }

    /// After `gwnode members secure`, Raft uses the certificate that the cluster has issued.
    private var isNodeCertificateInUse: Bool {
        let files = NodeTrustFiles(dataDirectory: node.dataDirectory)
        return node.adminTLS || node.remoteAdmin != nil || (try? files.loadSettings())?.usesIssuedCertificate != true
            || node.certificate == files.issued
    }

    private func nodeCertificateProblems(at now: Int) -> [CertificateProblem] {
        nodeCertificate.entries.flatMap { files, entry in
            let unusable = entry.problem.map {
                CertificateProblem(
                    Self.owner, files.certificate, $0, .warning,
                    effect: "the previous certificate stays in use, but the next start would fail",
                    usesPreviousFiles: true)
            }
            let expiring = (entry.value ?? []).map {
                CertificateProblem(
                    Self.owner, $0, at: now, effect: "nodes refuse connections from nodes with expired certificates")
            }
            return ([unusable] + expiring).compactMap(\.self)
        }
    }

    private static let owner = "nodeCertificate"
}
