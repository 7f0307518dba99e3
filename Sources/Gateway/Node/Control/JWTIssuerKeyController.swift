import Model
import Posix
import Proxy
import Raft
import State

/// Coordinates the public keys of token issuers across the cluster: the leader fetches them and replicates them through
/// the log. Confined to the control thread.
package final class JWTIssuerKeyController {
    private enum FetchRole: Equatable {
        case single, leader, follower(NodeID), leaderless
    }

    private let fetcher: JWKSFetcher
    private var role = FetchRole.leaderless
    private var replicatedKeys = ReplicatedJWTIssuerKeys()

    package init(_ fetcher: JWKSFetcher) { self.fetcher = fetcher }

    /// Passes the replicated public keys of token issuers and this node's Raft role to the JWKS fetcher. Call after
    /// every event.
    func update(_ view: ClusterStateView) {
        // Give the JWKS fetcher the token issuers' keys from the replicated state, so that this node need not fetch
        // them itself.
        if let keys = view.served?.issuerKeys, keys != replicatedKeys {
            replicatedKeys = keys
            fetcher.adopt(replicated: replicatedKeys)
        }
        let raft = view.raft
        let current: FetchRole =
            if raft.role == .leader, raft.hasQuorum {
                raft.membership.voters.count > 1 ? .leader : .single
            } else if let leader = raft.leader, view.connected.contains(leader) {
                .follower(leader)
            } else {
                .leaderless
            }
        if current == role { return }
        role = current
        switch current {
        case .single: fetcher.setRole(.fetcher(from: .zero))
        // Delay the first JWKS fetch in this role, because another node may just have contacted the token issuer.
        case .leader, .leaderless: fetcher.setRole(.fetcher(from: .now() + JWKSFetchSchedule.minInterval))
        case .follower(let leader): fetcher.setRole(.follower(of: leader))
        }
    }

    /// Returns the command with which the leader replicates newly fetched public keys of token issuers, or nil if there
    /// is nothing to propose.
    func command(_ state: ClusterState) -> ClusterStateCommand? {
        let fetched = fetcher.fetched(since: state.issuerKeys)
        return state.issuerKeys.nextChange(to: fetched, at: .now()).map { .changeIssuerKeys($0) }
    }
}
