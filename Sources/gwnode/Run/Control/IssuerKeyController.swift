import Gateway
import Posix
import Raft

/// Coordinates the public keys of token issuers across the cluster: the leader fetches them and replicates them through
/// the log. Confined to the control thread.
final class IssuerKeyController {
    private enum FetchRole: Equatable {
        case single, leads, follows(NodeID), waits
    }

    private let fetcher: JWKSFetcher
    private var part = FetchRole.waits
    private var agreed = IssuerKeys()

    init(_ fetcher: JWKSFetcher) { self.fetcher = fetcher }

    /// Passes the replicated keys and this node's role to the key fetcher. Call after every event.
    func update(_ view: ClusterView) {
        // A node that has the replicated keys does not need to fetch them.
        if let keys = view.served?.issuerKeys, keys != agreed {
            agreed = keys
            fetcher.agree(on: agreed)
        }
        let raft = view.raft
        let present: FetchRole =
            if raft.role == .leader, raft.hasQuorum {
                raft.membership.voters.count > 1 ? .leads : .single
            } else if let leader = raft.leader, view.connected.contains(leader) {
                .follows(leader)
            } else {
                .waits
            }
        if present == part { return }
        part = present
        switch present {
        case .single: fetcher.follow(.reader(from: .zero))
        // Delay the first fetch, because another node may just have contacted the issuer.
        case .leads, .waits: fetcher.follow(.reader(from: .now() + JWKSFetchSchedule.pause))
        case .follows(let leader): fetcher.follow(.follower(of: leader))
        }
    }

    /// Returns the command with which the leader replicates newly fetched keys, or nil if there is nothing to propose.
    func command(_ state: ClusterState) -> ClusterCommand? {
        guard state.level >= .second else { return nil }
        return state.issuerKeys.change(to: fetcher.lastRead, at: .now()).map { .changeIssuerKeys($0) }
    }
}
