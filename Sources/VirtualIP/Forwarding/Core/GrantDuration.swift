import Posix
import Raft

/// Decides how long an owner's grants last. A short one expires on its way if the holder's replies are late.
///
/// A node that has the owner's list waits for `ConnectionForwarding.maxSilence` before it rebuilds anything, however it
/// gains the address. Grants are therefore long only if every node with records of the connections has that list.
struct GrantDuration {
    typealias Conditions = ConnectionForwarding.Conditions

    private static let longest = Nanoseconds.seconds(1)
    /// Grants are short again once replies have been punctual for this long.
    private static let quietTime = Nanoseconds.seconds(10)
    /// This allows for records that were sent after the last turn, or that arrived late.
    private static let recordLifetime = ConnectionRebuildRecordTable.lifetime + .seconds(5)

    let short: Nanoseconds
    private var slowUntil = Instant.zero
    /// The peers without the list, and the times at which their records expire.
    private var uninformed: [NodeID: Instant] = [:]

    init(short: Nanoseconds) { self.short = short }

    mutating func didShareRecords(with peers: [NodeID], at now: Instant) {
        for peer in peers { uninformed[peer] = now + Self.recordLifetime }
    }

    mutating func didStoreList(on peer: NodeID) { uninformed[peer] = nil }

    mutating func didGetReply(toReportSentAt sentAt: Instant, at now: Instant) {
        if now - sentAt > short * 3 / 4 { slowUntil = now + Self.quietTime }
    }

    func isSlow(at now: Instant) -> Bool { now < slowUntil }

    func long(_ conditions: Conditions) -> Nanoseconds {
        max(short, min(ConnectionForwarding.maxSilence(conditions) / 2, Self.longest))
    }

    func current(_ conditions: Conditions) -> Nanoseconds {
        let isAwaitedByAll = uninformed.allSatisfy { peer, expiry in
            conditions.now >= expiry || conditions.policy.witnesses.contains(peer)
        }
        return isSlow(at: conditions.now) && isAwaitedByAll ? long(conditions) : short
    }
}
