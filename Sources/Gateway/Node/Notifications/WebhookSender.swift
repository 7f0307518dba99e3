import Admin
import Model
import Posix
import State

/// Delivers the changes of one `ProblemHistory` to each webhook at its own pace. Confined to the control thread.
struct WebhookSender {
    private let node: NodeConfiguration
    private var channels: [NotificationChannel] = []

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
    func deliver(_ history: ProblemHistory) -> [ClusterProblem] {
        channels.compactMap { channel in
            let missing = history.count(after: delivered(by: channel, of: history))
            guard missing > 0 else { return nil }
            let changes = Array(history.undelivered.suffix(missing))
            channel.sendIfDue(
                NotificationDocument(
                    changes, dropped: missing - changes.count, cluster: node.cluster, node: node.node.name),
                changeCount: history.changeCount)
            return channel.problem
        }
    }

    /// A new webhook gets only what happens from now on.
    private func delivered(by channel: NotificationChannel, of history: ProblemHistory) -> UInt64 {
        max(history.delivered[channel.receiver.name] ?? history.changeCount, channel.delivered)
    }
}
