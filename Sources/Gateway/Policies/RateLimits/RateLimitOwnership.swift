import Posix
import Raft

/// Tracks this node's role in cluster-wide rate limiting while ownership of the buckets moves between nodes.
///
/// An owner may have admitted requests that it has not reported yet, and without an owner each node uses an equal
/// share. A node therefore decides locally only after the final report of a previous owner that is still alive, and a
/// new owner keeps to its share until the other nodes have reported what they used of theirs.
struct RateLimitOwnership {
    enum Phase: Equatable {
        case owner
        case borrower(of: NodeID)
        case part(of: UInt32)
        /// This node is waiting for the previous owner's final usage report before it decides locally.
        case waiting
    }

    /// How long this node waits for a peer's final usage report, since the peer may be hung.
    static let patience = Nanoseconds.milliseconds(10)

    private(set) var course = Phase.part(of: 1)
    private(set) var sight = RateLimitCoordinator.ClusterSnapshot(role: .alone, voters: 1, connected: [], openedConnections: 0)
    private var standings: [NodeID: RateLimitPeerRole] = [:]
    /// The previous owner from which this node borrowed quota, until its final report arrives or times out.
    private var lender: NodeID?
    private var lenderDeadline = Instant.zero
    /// Whether this node has just become the owner and some peers have not yet reported their usage.
    private var awaitsOthers = false
    private var othersDeadline = Instant.zero

    mutating func follow(_ sight: RateLimitCoordinator.ClusterSnapshot, at now: Instant) {
        if sight.role != self.sight.role {
            if case .borrower(let owner) = self.sight.role { (lender, lenderDeadline) = (owner, now + Self.patience) }
            (awaitsOthers, othersDeadline) = (sight.role == .owner, now + Self.patience)
        }
        // Remove only the roles of peers that have disconnected, because a role message can arrive before its
        // connection is listed.
        for node in self.sight.connected where !sight.connected.contains(node) { standings[node] = nil }
        self.sight = sight
        turn(at: now)
    }

    mutating func heard(_ standing: RateLimitPeerRole, from node: NodeID, at now: Instant) {
        standings[node] = standing
        turn(at: now)
    }

    /// Recomputes the phase. Call this at `nextDeadline`.
    mutating func turn(at now: Instant) {
        if let lender, standings[lender] != .owner || now >= lenderDeadline { self.lender = nil }
        if now >= othersDeadline || sight.connected.allSatisfy({ standings[$0] == .borrowerOfReceiver }) {
            awaitsOthers = false
        }
        course =
            switch sight.role {
            case .borrower(let owner): .borrower(of: owner)
            case .owner, .alone:
                if lender != nil {
                    .waiting
                } else if sight.role == .owner, !awaitsOthers {
                    .owner
                } else {
                    .part(of: UInt32(parts))
                }
            }
    }

    var nextDeadline: Instant {
        min(lender == nil ? .distantFuture : lenderDeadline, awaitsOthers ? othersDeadline : .distantFuture)
    }

    /// Whether this node borrows quota from `node`, or did so and is still waiting for its final report.
    func isLender(_ node: NodeID) -> Bool { lender == node || course == .borrower(of: node) }

    /// The number of equal shares into which each limit is divided. If this node sees a majority, unreachable nodes get
    /// no share.
    private var parts: Int {
        let seen = sight.connected.count + 1
        return seen > sight.voters / 2 ? seen : max(sight.voters, 1)
    }
}
