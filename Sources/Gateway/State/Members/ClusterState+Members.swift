import Model
import Posix
import Raft

/// Applies operators' member changes. Only checks that give the same result on every node belong here. Checks that need
/// the current Raft membership run on the proposing node, in `MemberDirectory.refusal`.
extension ClusterState {
    mutating func apply(_ change: MemberChangeCommand) -> StateCommandOutcome {
        guard level >= change.request.requiredLevel else {
            return .refused(.belowLevel)
        }
        return switch change.request {
        case .add(let record, let votes): add(record, as: votes ? .voter : .learner, change)
        case .promote(let node): promote(node, change)
        case .demote(let node): demote(node, change)
        case .remove(let node): remove(node, change)
        case .drain(let node): drain(node, hasTimeout: true, change)
        case .drainWithoutTimeout(let node): drain(node, hasTimeout: false, change)
        case .undrain(let node): undrain(node, change)
        }
    }

    private mutating func add(_ record: MemberRecord, as role: DesiredMemberRole, _ change: MemberChangeCommand)
        -> StateCommandOutcome
    {
        if level < ClusterTrust.announcementRequirement.level, trust.authority != nil || trust.rotation != nil {
            return .refused(.trust(.needsJoin))
        }
        if trust.rotation != nil { return .refused(.trust(.rotationInProgress)) }
        if let refusal = conflict(of: record) { return .refused(.member(refusal)) }
        if members.count == Limit.members { return .refused(.tooMany(what: "members", limit: Limit.members)) }
        members[record.id] = record
        desiredRoles[record.id] = role
        journal.append(.memberAdded(record.id, name: record.name, author: change.author), at: change.at)
        return .applied
    }

    private func conflict(of record: MemberRecord) -> MemberChangeRefusal? {
        if desiredRoles[record.id] == .removed { return .previouslyRemoved(record.id) }
        if members[record.id] != nil { return .alreadyMember(record.id) }
        for other in members.values.sorted(by: { $0.id < $1.id }) {
            if other.name == record.name { return .alreadyInUse(what: "the name \(record.name)", by: other.id) }
            if other.raft == record.raft { return .alreadyInUse(what: "the address \(record.raft)", by: other.id) }
        }
        return nil
    }

    private mutating func promote(_ node: NodeID, _ change: MemberChangeCommand) -> StateCommandOutcome {
        switch desiredRoles[node] {
        case .removed: return .refused(.member(.previouslyRemoved(node)))
        case .voter: return .unchanged
        case .learner, nil: break
        }
        guard members[node] != nil else { return .refused(.member(.notMember(node))) }
        desiredRoles[node] = .voter
        journal.append(.memberPromoted(node, author: change.author), at: change.at)
        return .applied
    }

    private mutating func demote(_ node: NodeID, _ change: MemberChangeCommand) -> StateCommandOutcome {
        if desiredRoles[node] == .removed { return .refused(.member(.previouslyRemoved(node))) }
        guard members[node] != nil else { return .refused(.member(.notMember(node))) }
        // The leader promotes the learners that have joined with a token.
        let wasPromotable = trust.credentials[node]?.token.take() != nil
        guard desiredRoles.updateValue(.learner, forKey: node) != .learner || wasPromotable else { return .unchanged }
        journal.append(.memberDemoted(node, author: change.author), at: change.at)
        return .applied
    }

    /// Marks a cluster member for permanent removal. The node need not have announced itself, because it may be a
    /// founding member that never started.
    private mutating func remove(_ node: NodeID, _ change: MemberChangeCommand) -> StateCommandOutcome {
        if desiredRoles[node] == .removed { return .unchanged }
        if desiredRoles.values.count(where: { $0 == .removed }) == Limit.removedMembers {
            return .refused(.tooMany(what: "removed members", limit: Limit.removedMembers))
        }
        desiredRoles[node] = .removed
        drained.remove(node)
        drainedWithoutTimeout.remove(node)
        journal.append(.memberRemoved(node, author: change.author), at: change.at)
        return .applied
    }

    private mutating func drain(_ node: NodeID, hasTimeout: Bool, _ change: MemberChangeCommand) -> StateCommandOutcome
    {
        if desiredRoles[node] == .removed { return .refused(.member(.previouslyRemoved(node))) }
        if drained.contains(node) {
            if drainedWithoutTimeout.contains(node) != hasTimeout { return .unchanged }
        } else if drained.count == Limit.members {
            return .refused(.tooMany(what: "drained members", limit: Limit.members))
        }
        drained.insert(node)
        if hasTimeout { drainedWithoutTimeout.remove(node) } else { drainedWithoutTimeout.insert(node) }
        journal.append(.memberDrained(node, author: change.author), at: change.at)
        return .applied
    }

    private mutating func undrain(_ node: NodeID, _ change: MemberChangeCommand) -> StateCommandOutcome {
        guard drained.remove(node) != nil else { return .unchanged }
        drainedWithoutTimeout.remove(node)
        journal.append(.memberUndrained(node, author: change.author), at: change.at)
        return .applied
    }

    /// Deletes the records and health reports of removed nodes that have left the Raft membership.
    mutating func cleanUpMembers(_ nodes: [NodeID], at time: WallTime) -> StateCommandOutcome {
        let removedNodes = nodes.filter { desiredRoles[$0] == .removed }
        let reportsOutcome = removeHealthReports(of: removedNodes, at: time)
        for node in removedNodes { trust.forget(node) }
        let deletedRecords = removedNodes.filter { members.removeValue(forKey: $0) != nil }
        return deletedRecords.isEmpty ? reportsOutcome : .applied
    }
}
