import Admin
import Control
import Model
import Posix
import Raft
import State

/// The admin services for membership and leadership. Requests go through the Raft log like any other change, so they
/// reach the leader from any node, even if the leader's admin API is unreachable.
extension NodeAdminServices {
    func changeMember(
        _ change: MemberChangeCommand, isForced: Bool, _ options: ReviewOptions,
        _ completion: @escaping AdminCompletion<Void>
    ) {
        retryingConflicts(completion) { completion in attempt(change, isForced: isForced, options, completion) }
    }

    private func attempt(
        _ change: MemberChangeCommand, isForced: Bool, _ options: ReviewOptions,
        _ completion: @escaping AdminCompletion<Void>
    ) {
        let current = view.current
        if let reason = MemberDirectory(of: current, node).refusal(for: change.request) {
            return completion(.failure(.refused(.member(reason))))
        }
        let status = reporter.sources(of: current, isStale: true, includesLocalBackends: false).document()
        if !isForced, let reason = ClusterAvailability(status).refusal(of: change.request) {
            let noQuorum = AdminError.unavailable("the cluster has no quorum; see `gwnode status`")
            return completion(.failure(status.quorum ? .refused(.member(reason)) : noQuorum))
        }
        if let proposed = change.request.proposedChange(in: status) {
            let review = ChangeReview(of: proposed, at: .now())
            if options.refuses(review) { return completion(.failure(.harmful(review))) }
        }
        if case .add(let record, _) = change.request,
            let reason = node.conflict(withMember: record, virtual: dataPlane.configuration?.virtualAddresses ?? [])
        {
            return completion(.failure(.invalid([reason])))
        }
        let reliesOnOthers: Bool =
            switch change.request {
            case .remove, .demote: true
            case .drain, .drainWithoutTimeout: !options.isConfirmed
            case .add, .promote, .undrain: false
            }
        let precondition = current.map { view in CommandPrecondition(membersOf: view.state) }
        let command = conditional(.changeMember(change), on: reliesOnOthers ? precondition : nil)
        var requirement: FeatureLevelRequirement?
        if case .add = change.request, let trust = current?.state.trust {
            if trust.rotation != nil { return completion(.failure(.refused(.trust(.rotationInProgress)))) }
            if trust.authority != nil { requirement = ClusterTrust.announcementRequirement }
        }
        propose(command, needing: requirement, by: change.author) {
            completion($0.failingIfRefused.map { _ in })
        }
    }

    func transferLeadership(_ move: LeadershipTransferRequest, _ completion: @escaping AdminCompletion<Void>) {
        let current = view.current
        let leader = current?.raft.leader
        if let leader, move.target == leader { return completion(.success(())) }
        let reason = MemberDirectory(of: current, node).refusal(
            forTransferTo: move.target, leader: leader, connected: Set(current?.connected ?? []).union([node.node.id]))
        if let reason { return completion(.failure(.refused(.member(reason)))) }
        if let current,
            let reason = ReadinessTable(
                of: current,
                UpstreamReachability(
                    current.state.backends, selected: current.state.selectedBackends,
                    ignoring: dataPlane.configuration?.upstreamsOutsideFitness ?? []),
                node, dataPlane, at: .now()
            ).refusalReason(toLeader: move.target, after: leader)
        {
            return completion(.failure(.unavailable(reason)))
        }
        let status = reporter.sources(of: current, isStale: true, includesLocalBackends: false).document()
        if let leader, let reason = status.exclusiveAddressObstacle(toReplacing: leader.number) {
            return completion(.failure(.unavailable(reason)))
        }
        commit(.transferLeadership(move), completion)
    }
}
