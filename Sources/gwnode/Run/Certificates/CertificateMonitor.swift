import Gateway
import Glibc
import Posix
import TLS

/// Reports certificates that are unusable or expire soon: once in the log, and in the status for as long as the problem
/// lasts. Confined to the control thread.
struct CertificateMonitor {
    private static let pause = Nanoseconds.seconds(60)

    private let serving: DataPlaneState
    private var told: Set<String> = []
    private var looksAt = Instant.zero
    /// The expiry times of the node certificate and its CA. Raft and the admin API load these files separately.
    private var own: CertificateFileCache<NodeCertificateFiles, [CertificateExpiry]>

    init(_ node: NodeConfiguration, _ serving: DataPlaneState) {
        self.serving = serving
        own = CertificateFileCache(
            paths: { [$0.authority, $0.certificate, $0.key] },
            read: { files throws(TLSError) in
                let certificate = try NodeCertificate(files, name: node.certificateName, at: .now())
                return [
                    CertificateExpiry(file: files.certificate, seconds: certificate.expirySeconds),
                    CertificateExpiry(file: files.authority, ofLast: try PEMFile.certificates(files.authority)),
                ]
            })
        own.adopt(node.certificate.map { [$0] } ?? [])
    }

    /// Returns whether a check is due: the node certificate's files have changed, or the check interval has passed and
    /// a certificate may have neared its expiry.
    mutating func isDue() -> Bool { own.refresh() || Instant.now() >= looksAt }

    mutating func look(at listeners: ListenerTLSController, _ upstreams: UpstreamTLSController) {
        looksAt = .now() + Self.pause
        let now = time(nil)
        let problems = listeners.problems(at: now) + upstreams.problems(at: now) + ownProblems(at: now)
        tell(problems.map(\.problem))
        serving.supplement.change { $0.problems.replace(CertificateProblem.subjects, with: problems.map(\.problem)) }
        let ends = listeners.ends + upstreams.ends + own.entries.values.flatMap { $0.made ?? [] }
        serving.withState { state in
            state.problems = problems.filter(\.isUnusable).map(\.problem.what)
            state.bridged = problems.first(where: \.isBridged)?.problem.what
            state.certificateEnds = ends
        }
    }

    private mutating func tell(_ problems: [Problem]) {
        var texts: Set<String> = []
        for problem in problems {
            let text = "tls: \(problem.what); \(problem.effect)"
            guard texts.insert(text).inserted, !told.contains(text) else { continue }
            if problem.severity == .warning { Log.warning(text) } else { Log.error(text) }
        }
        told = texts
    }

    private func ownProblems(at now: Int) -> [CertificateProblem] {
        own.entries.flatMap { files, entry in
            let unusable = entry.problem.map {
                CertificateProblem(
                    Self.owner, files.certificate, $0, .warning,
                    effect: "the previous certificate stays in use, but the next start would fail",
                    isBridged: true)
            }
            let ending = (entry.made ?? []).map {
                CertificateProblem(
                    Self.owner, $0, at: now, effect: "nodes refuse connections from nodes with expired certificates")
            }
            return ([unusable] + ending).compactMap(\.self)
        }
    }

    private static let owner = "nodeCertificate"
}
