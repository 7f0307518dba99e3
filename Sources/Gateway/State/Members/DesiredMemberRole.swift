import Model
import Posix
import Raft

/// The role that an operator wants a member to have. Founding members have none until an operator changes them.
///
/// The leader reconciles the Raft membership with the desired roles, one `MembershipReconcileStep` at a time. Because the roles
/// are replicated, a change survives the failure of the leader that started it. The raw value is the name in the API.
package enum DesiredMemberRole: String, Hashable, Sendable, CaseIterable {
    /// The member joins as a learner and becomes a voter once it has caught up.
    case voter
    /// The member permanently replicates the log without voting.
    case learner
    /// The member is removed permanently, and its ID is never reused.
    case removed
}

/// A command that carries an operator's request to change one member.
package struct MemberChangeCommand: Equatable, Sendable {
    package enum Request: Equatable, Sendable {
        /// Adds a member. If `votes` is false, it stays a learner permanently.
        case add(MemberRecord, votes: Bool)
        case promote(NodeID)
        case demote(NodeID)
        case remove(NodeID)
        /// Drains the node, so that it leads or holds virtual addresses only if no other node can.
        case drain(NodeID)
        /// Drains the node, and lets it wait for its last connection. A later `drain` ends the waiting.
        case drainWithoutTimeout(NodeID)
        case undrain(NodeID)

        /// The lowest feature level whose format can represent the request.
        var requiredLevel: FeatureLevel {
            switch self {
            case .drainWithoutTimeout, .demote: .fourth
            case .add, .promote, .remove, .drain, .undrain: .released
            }
        }
    }

    package var request: Request
    /// The admin API client that requested the change, for the event journal. Truncated to `GatewayLimits.nameBytes`.
    package var author: String
    package var at: WallTime

    package init(_ request: Request, author: String, at: WallTime) {
        self.request = request
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

package struct LeadershipTransferRequest: Equatable, Sendable {
    /// The node that should become leader, or nil for the most up-to-date voter.
    package var target: NodeID?
    package var author: String
    package var at: WallTime

    package init(to target: NodeID?, author: String, at: WallTime) {
        self.target = target
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

/// The reason why a member change or leadership transfer was refused.
package enum MemberChangeRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    case alreadyMember(NodeID)
    case notMember(NodeID)
    case previouslyRemoved(NodeID)
    case alreadyInUse(what: String, by: NodeID)
    case lastVoter(NodeID)
    case endsQuorum(name: String, unreachable: [String])
    case endsService(name: String)
    case tooManyVoters(limit: Int)
    case notVoter(NodeID)
    case drained(NodeID)
    case unreachable(NodeID)
    case noOtherVoter

    package var description: String {
        switch self {
        case .alreadyMember(let node): "node \(node) is already a member; see `gwnode members list`"
        case .notMember(let node): "node \(node) is not a member; see `gwnode members list`"
        case .previouslyRemoved(let node):
            "node \(node) was removed, and its id can never be used again; use a new id and an empty data "
                + "directory"
        case .alreadyInUse(let what, let owner): "\(what) is already used by node \(owner); every node needs its own"
        case .lastVoter(let node): "node \(node) is the last voter; add or promote another one first"
        case .endsQuorum(let name, let unreachable):
            "without \(name), the running voters would be no majority; start or remove "
                + "\(unreachable.joined(separator: ", ")) first and try again, or use --force (API: ?force=true) to "
                + "queue the change until then"
        case .endsService(let name):
            "without \(name), no running node could serve clients; start, add or promote another gateway first, or "
                + "use --force (API: ?force=true) to queue the change until then"
        case .tooManyVoters(let limit):
            "the cluster already has \(limit) voters, the maximum; add the node as a learner (--learner)"
        case .notVoter(let node):
            "node \(node) is a learner and cannot lead; promote it first (`gwnode members promote \(node)`)"
        case .drained(let node):
            "node \(node) is drained; undrain it first (`gwnode node undrain \(node)`)"
        case .unreachable(let node): "node \(node) is unreachable; start it and try again"
        case .noOtherVoter: "there is no other voter; add one first"
        }
    }

    /// Whether the same request can succeed later without another change by the operator.
    package var isRetryable: Bool {
        switch self {
        case .unreachable: true
        case .alreadyMember, .notMember, .previouslyRemoved, .alreadyInUse, .lastVoter, .tooManyVoters, .notVoter,
            .drained,
            .noOtherVoter, .endsQuorum, .endsService:
            false
        }
    }
}
