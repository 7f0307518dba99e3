import Admin
import Model
import Raft
import State
import VirtualIP

extension NodeAdminServices {
    func orderAddresses(_ order: LoneHolderOrder, _ completion: @escaping AdminCompletion<Void>) {
        if dataPlane.configuration?.isAnycast == true {
            let reason =
                "with anycast, every node holds the virtual addresses without a quorum; to take one out, use "
                + "`gwnode node drain`, or stop it"
            return completion(.failure(.notPossible(reason)))
        }
        let isQueued = raft.inspect { host, status, _ in
            completion(host.loneHolder.follow(order, status).map { .failure(.notPossible($0)) } ?? .success(()))
        }
        if !isQueued { completion(.failure(.overloaded)) }
    }

    /// The names of the members that are known to hold virtual addresses with another provider than `routed`.
    var unroutedMembers: [String] {
        let view = view.current
        return MemberDirectory(of: view, node).members.filter { member in
            let report =
                member.id == node.node.id
                ? dataPlane.vitals.current : view?.lastReports[member.id]?.vitals
            return report?.canHoldAddresses == true && report?.anycastStanding == nil
        }.map(\.name)
    }
}
