import Gateway
import Posix
import Raft

/// The admin services for membership and leadership. Requests go through the Raft log like any other change, so they
/// reach the leader from any node, even if the leader's admin API is unreachable.
extension NodeAdminServices {
    func changeMember(_ change: MemberChange, _ completion: @escaping AdminServices.Completion<Void>) {
        if let objection = MemberDirectory(of: view.current, node).objection(to: change.wish) {
            return completion(.failure(.refused(.member(objection))))
        }
        if case .add(let record, _) = change.wish,
            let objection = node.objection(toMember: record, virtual: serving.configuration?.virtualAddresses ?? [])
        {
            return completion(.failure(.invalid([objection])))
        }
        proposeWish(.changeMember(change), completion)
    }

    func moveLeadership(_ move: LeadershipTransferRequest, _ completion: @escaping AdminServices.Completion<Void>) {
        let current = view.current
        let leader = current?.raft.leader
        if let leader, move.target == leader { return completion(.success(())) }
        let objection = MemberDirectory(of: current, node).objection(
            toLeader: move.target, leader: leader, connected: Set(current?.connected ?? []).union([node.node.id]))
        if let objection { return completion(.failure(.refused(.member(objection)))) }
        if let current,
            let objection = NodeFitness(
                of: current, UpstreamReachability(current.state.backends), node, serving, at: .now()
            ).objection(toLeader: move.target, after: leader)
        {
            return completion(.failure(.unavailable(objection)))
        }
        proposeWish(.moveLeadership(move), completion)
    }

    private func proposeWish(_ command: ClusterCommand, _ completion: @escaping AdminServices.Completion<Void>) {
        propose(command) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a member change")
                    }
                })
        }
    }
}
