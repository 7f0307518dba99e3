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
    /// `RollbackRecovery` may accept a refused peer again within this time, and the operator must not replace it then.
    private static let adviceDelay: Nanoseconds = .seconds(3)

    private final class ReadResult: Sendable {
        let hasSucceeded = Atomic(false)
    }

    private let context: NodeContext
    private let configPath: String
    private let file: RollbackFile
    private var divergence: DivergenceFile
    private var verdict: RollbackFile.Verdict?
    private var refusedSince: [NodeID: Instant] = [:]
    private var published: LoneHolder.Rollback?
    private var votePolicy: VotePolicy?
    /// Only a read since the last report ends the verdict on this node.
    private var read = ReadResult()
    private let anyRead: ReadResult = ReadResult()
    private var nextAttempt = Instant.zero

    init(_ context: NodeContext) {
        self.context = context
        configPath = shellQuoted(absolutePath(context.configPath))
        file = RollbackFile(dataDirectory: context.configuration.dataDirectory)
        divergence = DivergenceFile(dataDirectory: context.configuration.dataDirectory)
        verdict = file.load()
    }

    func update() {
        guard let view = context.view.current, let status = context.raft.status else { return }
        let peers: [RaftStatus.Peer] = status.peers
        divergence.update(status.raft.divergedThrough)
        let now = Instant.now()
        let directory = MemberDirectory(of: view, context.configuration)
        // The verdicts on others rest on the data that this node had before it caught up. They end first, because
        // two rolled-back nodes can refuse each other.
        if anyRead.hasSucceeded.load(ordering: .relaxed), context.raft.readmitPeers() {
            anyRead.hasSucceeded.store(false, ordering: .relaxed)
        }
        let reporters = peers.filter(\.reportsRollback)
        if let reporter = reporters.first {
            let name: String = directory[reporter.id]?.name ?? "node \(reporter.id)"
            var updated: RollbackFile.Verdict = verdict ?? RollbackFile.Verdict(intactNode: name)
            updated.newerPeers.formUnion(reporters.map(\.id))
            if updated != verdict { file.save(updated) }
            verdict = updated
            read = ReadResult()
        } else if read.hasSucceeded.exchange(false, ordering: .relaxed), verdict != nil {
            Log.info("members: this node has all committed changes again")
            file.remove()
            (verdict, nextAttempt) = (nil, .zero)
        }
        let isReported = reporters.contains { $0.isHeard(at: now) }
        let rollback: LoneHolder.Rollback? = verdict == nil ? nil : isReported ? .reported : .remembered
        if rollback != published, context.raft.perform({ $0.loneHolder.setRollback(rollback) }) {
            published = rollback
        }
        // The file of an earlier version has only the name.
        let named: [NodeID] = directory.members.filter { $0.name == verdict?.intactNode }.map(\.id)
        let policy: VotePolicy = verdict.map { .only(for: $0.newerPeers.union(named)) } ?? .unrestricted
        if policy != votePolicy, context.raft.setVotePolicy(policy) { votePolicy = policy }
        if verdict != nil, now >= nextAttempt {
            nextAttempt = now + Self.retryInterval
            if view.raft.hasQuorum { startRead() }
        }
        let advice = RollbackAdvice(
            directory, view.raft, joinsWithTokens: context.configuration.peers.isEmpty, configPath: configPath)
        for peer in peers { refusedSince[peer.id] = peer.isRolledBack ? refusedSince[peer.id] ?? now : nil }
        let refused: [NodeID] = peers.map(\.id).filter { now - (refusedSince[$0] ?? now) >= Self.adviceDelay }
        let problems = advice.problems(intactNode: verdict?.intactNode, rolledBackPeers: refused, at: .now())
        context.dataPlane.vitals.update { $0.problems.replace(RollbackAdvice.subject, with: problems) }
    }

    /// A refused node still hears the leader. Only a linearizable read proves that it is accepted and has every commit.
    private func startRead() {
        context.raft.readBarrier(timeout: Self.retryInterval) { [read, anyRead] result in
            guard case .success = result else { return }
            anyRead.hasSucceeded.store(true, ordering: .relaxed)
            read.hasSucceeded.store(true, ordering: .relaxed)
        }
    }
}
