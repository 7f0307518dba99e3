import Posix
import Raft

/// Which part a node has in the counts of a cluster, from one owner of them to the next.
///
/// An owner has let through requests of which others are not told yet, and without an owner each node uses its part of the counts.
/// So a node goes on by itself only after the last word of an owner that is alive; and a new owner keeps to its part until the
/// others have said what they used of theirs.
struct LimitOwnership {
    enum Course: Equatable {
        case owner
        case borrower(of: NodeID)
        case part(of: UInt32)
        /// For the last word of an owner.
        case waiting
    }

    /// For this long a node waits for the word of another one, which can hang.
    static let patience = Nanoseconds.milliseconds(10)

    private(set) var course = Course.part(of: 1)
    private(set) var sight = LimitAgent.Sight(role: .alone, voters: 1, connected: [], openedConnections: 0)
    private var standings: [NodeID: LimitStanding] = [:]
    /// From whom this node has borrowed, while its last word is missing.
    private var lender: NodeID?
    private var lenderDeadline = Instant.zero
    /// This node is a new owner, and others have not told it everything.
    private var awaitsOthers = false
    private var othersDeadline = Instant.zero

    mutating func follow(_ sight: LimitAgent.Sight, at now: Instant) {
        if sight.role != self.sight.role {
            if case .borrower(let owner) = self.sight.role { (lender, lenderDeadline) = (owner, now + Self.patience) }
            (awaitsOthers, othersDeadline) = (sight.role == .owner, now + Self.patience)
        }
        // A word can come before this node sees the connection.
        for node in self.sight.connected where !sight.connected.contains(node) { standings[node] = nil }
        self.sight = sight
        turn(at: now)
    }

    mutating func heard(_ standing: LimitStanding, from node: NodeID, at now: Instant) {
        standings[node] = standing
        turn(at: now)
    }

    /// To be called at `nextDeadline`.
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

    /// Whether this node borrows from it, or did until now.
    func isLender(_ node: NodeID) -> Bool { lender == node || course == .borrower(of: node) }

    /// Where most nodes see each other, those that they do not see have no part.
    private var parts: Int {
        let seen = sight.connected.count + 1
        return seen > sight.voters / 2 ? seen : max(sight.voters, 1)
    }
}
