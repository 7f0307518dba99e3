import Admin
import Model
import Posix
import State

/// Delivers the changes of one `ProblemHistory` to each webhook at its own pace. Confined to the control thread.
struct WebhookSender {
    /// Outlasts a request, and keeps the retries of different nodes apart.
    private static let turnDelay: Nanoseconds = .seconds(13)
    private static let undeliverableAge: Nanoseconds = .seconds(90)

    private let node: NodeConfiguration
    private var channels: [NotificationChannel] = []
    /// For each webhook that is behind, since when it has made no progress.
    private var backlogs: [String: (delivered: UInt64, turn: Int, since: Instant)] = [:]
    /// The webhooks that are never behind only because their messages are dropped.
    private var refusing: Set<String> = []

    init(_ node: NodeConfiguration) { self.node = node }

    mutating func adopt(_ webhooks: [NotificationReceiver]) {
        channels = webhooks.map { webhook in
            channels.first { channel in channel.receiver == webhook } ?? NotificationChannel(webhook: webhook)
        }
    }

    /// Returns the update that adds `changes` and the progress of deliveries, or nil if there is nothing to add.
    func update(of history: ProblemHistory, adding changes: [ProblemChange]) -> ProblemHistory.Update? {
        if changes.isEmpty, history.undelivered.isEmpty { return nil }
        var counts: [String: UInt64] = [:]
        for channel in channels { counts[channel.receiver.name] = delivered(by: channel, of: history) }
        if changes.isEmpty, counts == history.delivered { return nil }
        return ProblemHistory.Update(version: history.version, changes: changes, delivered: counts)
    }

    /// Starts the requests that are due, and returns the problems of the webhooks that are behind.
    ///
    /// - Parameter turn: The number of nodes that get to try before this one, or nil if it must not send.
    mutating func deliver(_ history: ProblemHistory, turn: Int?) -> [ClusterProblem] {
        let (now, previous) = (Instant.now(), exchange(&backlogs, with: [:]))
        refusing = []
        guard let turn else { return [] }
        return channels.compactMap { channel in
            let count = delivered(by: channel, of: history)
            let missing = history.count(after: count)
            // A dropped message stays a problem until this node or another has delivered a later one.
            let isLastSender: Bool = count == channel.delivered
            if isLastSender, channel.refusesEveryMessage { refusing.insert(channel.receiver.name) }
            guard missing > 0 else { return isLastSender && channel.refusedChanges > 0 ? channel.problem : nil }
            var since = now
            if let known = previous[channel.receiver.name], known.delivered == count, known.turn == turn {
                since = known.since
            }
            backlogs[channel.receiver.name] = (count, turn, since)
            guard now - since >= Self.turnDelay * UInt64(turn) else { return nil }
            let changes = Array(history.undelivered.suffix(missing))
            channel.sendIfDue(
                NotificationDocument(
                    changes, dropped: missing - changes.count + (isLastSender ? channel.refusedChanges : 0),
                    cluster: node.cluster, node: node.node.name),
                changeCount: history.changeCount)
            return channel.problem
        }
    }

    /// Whether changes have long been waiting for every webhook, or are refused by it, so that nobody hears of problems.
    var reachesNobody: Bool {
        let stuck = backlogs.filter { backlog in Instant.now() - backlog.value.since >= Self.undeliverableAge }
        return !channels.isEmpty && refusing.union(stuck.keys).count == channels.count
    }

    /// Whether this node has delivered changes that `history` still lists as undelivered.
    func isAhead(of history: ProblemHistory) -> Bool {
        channels.contains { channel in channel.delivered > history.delivered[channel.receiver.name] ?? .max }
    }

    /// A new webhook gets only what happens from now on.
    private func delivered(by channel: NotificationChannel, of history: ProblemHistory) -> UInt64 {
        max(history.delivered[channel.receiver.name] ?? history.changeCount, channel.delivered)
    }
}
