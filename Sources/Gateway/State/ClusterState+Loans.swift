import Model
import Posix
import Raft
import VirtualIPModel

extension ClusterState {
    mutating func apply(_ change: VirtualIPLoanChange) -> StateCommandOutcome {
        let limit = GatewayConfiguration.Limit.virtualAddresses
        guard loans.all[change.address] != nil || loans.all.count < limit else {
            return .refused(.tooMany(what: "lent addresses", limit: limit))
        }
        guard loans.apply(change) else { return .unchanged }
        switch change.to {
        case .withLeader: journal.append(.addressReturned(change.address), at: change.at)
        case .lent(let node): journal.append(.addressLent(change.address, to: node), at: change.at)
        case .recalled, .long, .short: break
        }
        return .applied
    }
}
