import Admin
import Model
import Posix
import Raft
import State
import VirtualIP

/// Stores the verdicts of `DataStanding` on this node's data, and reports them and its peers' rollbacks in the status.
/// Confined to the control thread.
final class RollbackController {
    /// A refused peer may be admitted again within this time, and the operator must not replace it then.
    private static let adviceDelay: Nanoseconds = .seconds(3)

    private let context: NodeContext
    private let configPath: String
    private let file: RollbackFile
    private var divergence: DivergenceFile
    private var verdict: RollbackFile.Verdict?
    private var refusedSince: [NodeID: Instant] = [:]
    private var published: LoneHolder.Rollback?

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
        let now = Instant.now()
        let directory = MemberDirectory(of: view, context.configuration)
        divergence.update(status.raft.standing.divergedThrough)
        store(status.raft.standing.newerPeers, directory)
        let isReported = peers.contains { $0.reportsRollback && $0.isHeard(at: now) }
        let rollback: LoneHolder.Rollback? = verdict == nil ? nil : isReported ? .reported : .remembered
        if rollback != published, context.raft.perform({ $0.loneHolder.setRollback(rollback) }) {
            published = rollback
        }
        let advice = RollbackAdvice(
            directory, view.raft, joinsWithTokens: context.configuration.peers.isEmpty, configPath: configPath)
        for peer in peers { refusedSince[peer.id] = peer.isRolledBack ? refusedSince[peer.id] ?? now : nil }
        let refused: [NodeID] = peers.map(\.id).filter { now - (refusedSince[$0] ?? now) >= Self.adviceDelay }
        let problems = advice.problems(intactNode: verdict?.intactNode, rolledBackPeers: refused, at: .now())
        context.dataPlane.vitals.update { $0.problems.replace(RollbackAdvice.subject, with: problems) }
    }

    private func store(_ newerPeers: Set<NodeID>?, _ directory: MemberDirectory) {
        guard newerPeers != verdict?.newerPeers else { return }
        guard let newerPeers, let first = newerPeers.min() else {
            verdict = nil
            return file.remove()
        }
        let name: String = verdict?.intactNode ?? directory[first]?.name ?? "node \(first)"
        let updated: RollbackFile.Verdict = RollbackFile.Verdict(intactNode: name, newerPeers: newerPeers)
        file.save(updated)
        verdict = updated
    }
}
