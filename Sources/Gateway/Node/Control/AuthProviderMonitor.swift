import Admin
import Model
import Posix
import Proxy

/// Reports the auth providers that this node cannot use as problems. Confined to the control thread.
struct AuthProviderMonitor {
    private static let subjectPrefix = "auth provider "

    private let workers: WorkerPool
    private let report: LocalNodeVitals
    private var reported: [ClusterProblem] = []

    init(_ workers: WorkerPool, _ report: LocalNodeVitals) {
        self.workers = workers
        self.report = report
    }

    /// Call periodically.
    mutating func update() {
        let problems =
            workers.tokenKeys.failures.map(Self.problem) + workers.signIn.update(at: .now()).map(Self.problem)
        guard !problems.elementsEqual(reported, by: { $0.summary == $1.summary && $0.severity == $1.severity }) else {
            return
        }
        reported = problems
        report.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }

    private static func problem(_ failure: (provider: String, reason: String)) -> ClusterProblem {
        ClusterProblem(
            subjectPrefix + failure.provider, .degraded,
            summary: "sign-in with the auth provider \(failure.provider) fails: \(failure.reason)",
            effect: "people who are signed in stay so, but others cannot sign in",
            command: "journalctl -u gwnode -g sign-in", since: .now())
    }

    private static func problem(_ failure: JWKSFailure) -> ClusterProblem {
        ClusterProblem(
            subjectPrefix + failure.provider, failure.hasKeys ? .warning : .degraded,
            summary: "cannot read the keys of the auth provider \(failure.provider): \(failure.reason)",
            effect: failure.hasKeys
                ? "tokens with other keys than the known ones are refused; known keys from a URL last for a day"
                : "all tokens of this provider are refused", command: "gwnode config show", since: .now())
    }
}
