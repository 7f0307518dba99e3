import HTTP
import Model
import Posix
import Raft

/// One node's view of the cluster's members and their addresses, merged from its node file, the replicated state and
/// the Raft membership.
///
/// For peers that the node file lists, its addresses override the replicated ones. An operator who moves a node edits
/// the node files, and the moved node could not announce its new address to peers that still dial the old one.
package struct MemberDirectory: Equatable, Sendable {
    package enum VotingRole: String, Codable, Hashable, Sendable, CaseIterable {
        case voter
        case learner
    }

    /// A membership change that is pending for a member.
    package enum Transition: String, Codable, Hashable, Sendable, CaseIterable {
        /// The node has been added but is not in the Raft membership yet, or it is a learner that becomes a voter once
        /// it has caught up.
        case joining
        /// The node is a voter that becomes a learner once the others can do without its vote.
        case demoting
        case leaving
    }

    package struct Entry: Equatable, Sendable {
        package var id: NodeID
        package var name: String
        /// The member's Raft address, or an empty string if it is not known yet.
        package var raft: String
        package var admin: String
        package var votingRole: VotingRole
        package var transition: Transition?
        package var isDrained: Bool

        package var losesVote: Bool { transition == .leaving || transition == .demoting }
    }

    /// The current and joining members, sorted by ID.
    package let members: [Entry]
    /// The former members, which are told that they were removed if they reconnect.
    package let removed: Set<NodeID>
    /// The Raft addresses of this node and all nodes that it must reach: the members, and the peers in its node file
    /// unless they are known to be removed.
    private let raftAddresses: [NodeID: String]

    package init(node: NodeConfiguration, state: ClusterState, membership: Membership, committed: Membership) {
        let raftMembers = Set(membership.allMembers).union(committed.allMembers)
        let configuredPeers = Dictionary(node.peers.map { ($0.id, $0) }) { first, _ in first }
        let desiredMembers = state.desiredRoles.filter { $0.value != .removed }.keys
        removed = Set(state.desiredRoles.filter { $0.value == .removed && !raftMembers.contains($0.key) }.keys)
        // A node that has not received a Raft membership yet falls back to the peers in its local configuration file.
        let memberIDs = raftMembers.isEmpty ? Set(configuredPeers.keys) : raftMembers.union(desiredMembers)
        members = memberIDs.sorted().map { id in
            let record = state.members[id]
            let votingRole: VotingRole =
                if raftMembers.isEmpty {
                    id == node.node.id ? .learner : .voter
                } else {
                    membership.isVoter(id) ? .voter : .learner
                }
            return Entry(
                id: id, name: configuredPeers[id]?.name ?? record?.name ?? "node-\(id)",
                raft: configuredPeers[id]?.raft.description ?? record?.raft ?? "",
                admin: configuredPeers[id]?.admin.description ?? record?.admin ?? "", votingRole: votingRole,
                transition: Self.transition(
                    of: id, votingRole, desiredRole: state.desiredRoles[id], isMember: raftMembers.contains(id)),
                isDrained: state.drained.contains(id))
        }
        var raftAddresses = state.members.mapValues(\.raft)
        for peer in node.peers { raftAddresses[peer.id] = peer.raft.description }
        for id in removed { raftAddresses[id] = nil }
        self.raftAddresses = raftAddresses
    }

    private static func transition(
        of id: NodeID, _ votingRole: VotingRole, desiredRole: DesiredMemberRole?, isMember: Bool
    ) -> Transition? {
        switch desiredRole {
        case .removed: .leaving
        case .voter: votingRole == .voter ? nil : .joining
        case .learner: !isMember ? .joining : votingRole == .voter ? .demoting : nil
        case nil: nil
        }
    }

    package subscript(_ id: NodeID) -> Entry? { members.first { $0.id == id } }

    /// Returns the peer addresses for the Raft transport, excluding `localID`.
    package func addressBook(without localID: NodeID) -> [PeerAddress] {
        raftAddresses.filter { $0.key != localID && !$0.value.isEmpty }
            .map { PeerAddress(id: $0.key, address: $0.value) }.sorted { $0.id < $1.id }
    }

    /// Returns the reason not to propose the membership change `request`, or nil if this node sees none. The check runs
    /// before the proposal because the replicated state, which has the final say, does not know the Raft membership. A
    /// request that slips through waits harmlessly until it can be carried out.
    package func refusal(for request: MemberChangeCommand.Request) -> MemberChangeRefusal? {
        let futureVoters = members.filter { entry in
            !entry.losesVote && (entry.votingRole == .voter || entry.transition == .joining)
        }.map(\.id)
        switch request {
        case .add(let record, let votes):
            if let member = self[record.id], member.transition != .leaving { return .alreadyMember(record.id) }
            let isFull = votes && futureVoters.count >= NodeConfiguration.maximumPeers
            return isFull ? .tooManyVoters(limit: NodeConfiguration.maximumPeers) : nil
        case .promote(let node):
            guard let entry = self[node] else { return .notMember(node) }
            let isNew = entry.votingRole == .learner && entry.transition == nil
            let isFull = isNew && futureVoters.count >= NodeConfiguration.maximumPeers
            return isFull ? .tooManyVoters(limit: NodeConfiguration.maximumPeers) : nil
        case .remove(let node), .demote(let node):
            guard let entry = self[node] else { return .notMember(node) }
            let others = members.filter { $0.votingRole == .voter && !$0.losesVote && $0.id != node }
            return entry.votingRole == .voter && others.isEmpty ? .lastVoter(node) : nil
        case .drain(let node), .drainWithoutTimeout(let node), .undrain(let node):
            return self[node] == nil ? .notMember(node) : nil
        }
    }

    /// Returns the reason why leadership cannot be transferred to `target`, or nil if it can. A nil `target` means any
    /// other voter.
    package func refusal(forTransferTo target: NodeID?, leader: NodeID?, connected: Set<NodeID>) -> MemberChangeRefusal?
    {
        let voters = members.filter { $0.votingRole == .voter && !$0.losesVote }.map(\.id)
        guard let target else { return voters.contains { $0 != leader } ? nil : .noOtherVoter }
        guard self[target] != nil else { return .notMember(target) }
        guard voters.contains(target) else { return .notVoter(target) }
        if self[target]?.isDrained == true { return .drained(target) }
        return connected.contains(target) ? nil : .unreachable(target)
    }
}
