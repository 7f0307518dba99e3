import Admin
import HTTP
import Model
import Posix
import Raft
import State
import Synchronization

/// Carries out `PlaintextRemedy`: it secures a new cluster that was set up by hand, and reports any other one that has
/// no TLS between its nodes. Confined to the control thread.
final class PlaintextController {
    private enum Attempt: Equatable {
        case idle
        case inFlight
        case failed(reason: String?)
    }

    private final class SharedAttempt: Sendable {
        let latest: Lock<Attempt> = Lock(.idle)
    }

    private static let subject: String = "Raft port"
    private static let switching: String = ", and are switching to it"
    private static let retryInterval: Nanoseconds = .milliseconds(200)
    /// The time that a follower leaves to the leader, whose report may be on its way.
    private static let followerDelay: Nanoseconds = .seconds(3)

    private let services: NodeAdminServices
    private let files: NodeTrustFiles
    private let isNewCluster: Bool
    private let attempt: SharedAttempt = SharedAttempt()
    private var isFinished: Bool
    private var reportedSince: Instant?
    private var nextAttempt: Instant = .zero
    private var failure: String?

    private var node: NodeConfiguration { services.node }

    init(_ services: NodeAdminServices) {
        self.services = services
        files = NodeTrustFiles(dataDirectory: services.node.dataDirectory)
        isNewCluster = files.isMarkedAsNewCluster
        isFinished = !services.node.needsClusterAuthority
    }

    func update() {
        guard !isFinished, let view = services.view.current else { return }
        guard let remedy = PlaintextRemedy(view.state.trust, isNewCluster: isNewCluster, view.memberReleases(node))
        else {
            isFinished = true
            if isNewCluster { files.unmarkAsNewCluster() }
            return resolveProblem()
        }
        guard isResponsible(view) else { return resolveProblem() }
        let now: Instant = .now()
        let since: Instant = reportedSince ?? now
        reportedSince = since
        if remedy == .startRotation, view.raft.role == .leader || now - since >= Self.followerDelay {
            startRotation(at: now)
        }
        report(remedy)
    }

    /// The leader acts for the cluster. If its node file allows plaintext and this one does not, this node acts.
    private func isResponsible(_ view: ClusterStateView) -> Bool {
        guard !view.raft.isReplaying, view.state.members[node.node.id] != nil, let leader = view.raft.leader else {
            return false
        }
        guard leader != node.node.id else { return true }
        guard view.raft.hasQuorum, let report = view.lastReports[leader]?.vitals else { return false }
        // A leader that only warns will not secure a new cluster.
        return !report.problems.all.contains { problem in
            problem.subject == Self.subject && (!isNewCluster || problem.severity != .warning)
        }
    }

    private func startRotation(at now: Instant) {
        let previous: Attempt = attempt.latest.withLock { latest in latest }
        guard previous != .inFlight, now >= nextAttempt else { return }
        if case .failed(let reason) = previous { failure = reason }
        nextAttempt = now + Self.retryInterval
        attempt.latest.withLock { latest in latest = .inFlight }
        services.changeTrust(TrustChange(.startRotation, author: node.node.name, at: .now())) { [attempt] result in
            let outcome: Attempt =
                switch result {
                case .success: .idle
                case .failure(.unavailable(let reason)): .failed(reason: reason)
                case .failure(.refused(let refusal)): .failed(reason: "\(refusal)")
                case .failure: .failed(reason: nil)
                }
            attempt.latest.withLock { latest in latest = outcome }
        }
    }

    private func report(_ remedy: PlaintextRemedy) {
        let (detail, command): (String, String?) =
            switch remedy {
            case .awaitMembers(let names):
                (" until \(names.joined(separator: ", ")) can take part in securing them", "gwnode members list")
            case .startRotation: (failure.map { reason in ", and cannot switch: \(reason)" } ?? Self.switching, nil)
            case .awaitRotation: (Self.switching, nil)
            case .awaitUpgrade, .askOperator: ("", "gwnode members secure")
            }
        let port: String = node.localPeer.map { peer in "port \(peer.raft.port)" } ?? "their Raft ports"
        services.dataPlane.vitals.recordProblem(
            Self.subject, remedy == .awaitUpgrade ? .warning : .degraded,
            summary: "the nodes communicate without TLS\(detail)",
            effect: "anyone who can reach \(port) can read and change the cluster's state", command: command)
    }

    private func resolveProblem() {
        guard reportedSince.take() != nil else { return }
        services.dataPlane.vitals.resolveProblem(Self.subject)
    }
}
