import Admin
import Model
import Posix
import Raft
import State
import Synchronization
import VirtualIP

/// Remembers that this node's data directory was rolled back, and reports that and its peers' rollbacks in the status.
/// Confined to the control thread.
final class RollbackController {
    private static let retryInterval = Nanoseconds.seconds(1)

    private final class ReadResult: Sendable {
        let hasSucceeded = Atomic(false)
    }

    private let context: NodeContext
    private let configPath: String
    private let file: RollbackFile
    private var divergence: DivergenceFile
    /// The name of the peer that gave the verdict, or nil if there is none.
    private var intactNode: String?
    private var isSaved: Bool
    private var published: LoneHolder.Rollback?
    private var votePolicy: VotePolicy?
    private var read = ReadResult()
    private var nextAttempt = Instant.zero

    init(_ context: NodeContext) {
        self.context = context
        configPath = shellQuoted(absolutePath(context.configPath))
        file = RollbackFile(dataDirectory: context.configuration.dataDirectory)
        divergence = DivergenceFile(dataDirectory: context.configuration.dataDirectory)
        intactNode = file.load()
        isSaved = intactNode != nil
    }

    func update() {
        guard let view = context.view.current, let status = context.raft.status else { return }
        let peers: [RaftStatus.Peer] = status.peers
        divergence.update(status.raft.divergedThrough)
        let now = Instant.now()
        let directory = MemberDirectory(of: view, context.configuration)
        let reporters = peers.filter(\.reportsRollback)
        if let reporter = reporters.first {
            intactNode = intactNode ?? directory[reporter.id]?.name ?? "node \(reporter.id)"
            read = ReadResult()
        } else if read.hasSucceeded.exchange(false, ordering: .relaxed), intactNode != nil {
            Log.info("members: this node has all committed changes again")
            file.remove()
            (intactNode, isSaved, nextAttempt) = (nil, false, .zero)
        }
        let isReported = reporters.contains { $0.isHeard(at: now) }
        let rollback: LoneHolder.Rollback? = intactNode == nil ? nil : isReported ? .reported : .remembered
        if rollback != published, context.raft.perform({ $0.loneHolder.setRollback(rollback) }) {
            published = rollback
        }
        let policy =
            intactNode.map { name in VotePolicy.only(for: directory.members.first { $0.name == name }?.id) }
            ?? .unrestricted
        if policy != votePolicy, context.raft.setVotePolicy(policy) { votePolicy = policy }
        if let intactNode, now >= nextAttempt {
            nextAttempt = now + Self.retryInterval
            if !isSaved { file.save(intactNode: intactNode) }
            isSaved = true
            if reporters.isEmpty, view.raft.hasQuorum { startRead() }
        }
        let advice = RollbackAdvice(
            directory, view.raft, joinsWithTokens: view.state.trust.authority != nil, configPath: configPath)
        let problems = advice.problems(
            intactNode: intactNode, rolledBackPeers: peers.filter(\.isRolledBack).map(\.id), at: .now())
        context.dataPlane.reportExtension.update { $0.problems.replace(RollbackAdvice.subject, with: problems) }
    }

    /// A refused node still hears the leader. Only a linearizable read proves that it is accepted and has every commit.
    private func startRead() {
        context.raft.readBarrier(timeout: Self.retryInterval) { [read] result in
            if case .success = result { read.hasSucceeded.store(true, ordering: .relaxed) }
        }
    }
}
