import Admin
import Model
import Posix

/// Turns differences between the nodes' certificate files into problems, once a rollout has had time to finish. They move no
/// address, because nothing tells which version is right.
package struct FileDifferenceTimer {
    static let subjectPrefix: String = "differing file "
    private static let rolloutTime: Nanoseconds = .seconds(60)
    private static let maxProblems: Int = 4

    private var differingSince: [String: Instant] = [:]

    package init() {}

    /// - Parameter clientTrust: The paths of client CAs and revocation lists, which decide who is admitted.
    package mutating func problems(
        with files: [StatusDocument.DifferingFile], clientTrust: Set<String>, at now: Instant
    ) -> [ClusterProblem] {
        differingSince = Dictionary(files.map { ($0.path, differingSince[$0.path] ?? now) }, uniquingKeysWith: min)
        let lasting: [StatusDocument.DifferingFile] = files.filter {
            now - differingSince[$0.path, default: now] >= Self.rolloutTime
        }
        let ordered: [StatusDocument.DifferingFile] =
            lasting.filter { clientTrust.contains($0.path) } + lasting.filter { !clientTrust.contains($0.path) }
        return ordered.prefix(Self.maxProblems).map { file in
            ClusterProblem(
                Self.subjectPrefix + file.path, clientTrust.contains(file.path) ? .degraded : .warning,
                summary: file.summary,
                effect:
                    "after a failover, clients get other certificates, or revoked ones are accepted; copy the current version to all nodes",
                since: .now())
        }
    }
}
