import Admin
import Model
import Posix
import Synchronization

/// Sends one request at a time to one receiver, and remembers how it ended.
final class NotificationChannel: Sendable {
    private struct Progress {
        var schedule: DeliverySchedule
        var delivered: UInt64 = 0
        /// The changes in the messages that have been dropped since the last success.
        var refusedChanges: Int = 0
    }

    let receiver: NotificationReceiver
    private let label: String
    private let effect: String
    private let progress: Lock<Progress>

    init(webhook: NotificationReceiver) {
        (receiver, label) = (webhook, "webhook \(webhook.name)")
        effect = "it hears of no problems; messages are kept and retried, and clients are not affected"
        progress = Lock(Progress(schedule: DeliverySchedule(interval: .seconds(5))))
    }

    init(heartbeat: NotificationReceiver) {
        (receiver, label) = (heartbeat, "heartbeat \(heartbeat.name)")
        effect = "its service may report the cluster as lost; clients are not affected"
        progress = Lock(Progress(schedule: DeliverySchedule(interval: .seconds(30))))
    }

    static let subjectPrefix: String = "notifications to "

    var refusedChanges: Int { progress.withLock { progress in progress.refusedChanges } }

    /// A single dropped message may have been at fault itself.
    var refusesEveryMessage: Bool { progress.withLock { progress in progress.schedule.droppedMessages > 1 } }

    /// The `changeCount` of the last message that was accepted or dropped.
    var delivered: UInt64 { progress.withLock { progress in progress.delivered } }

    var problem: ClusterProblem? {
        guard let reason = progress.withLock({ progress in progress.schedule.lastingFailure }) else { return nil }
        let effect: String =
            refusedChanges > 0 ? "it has missed changes, which `gwnode events` lists; clients are not affected" : effect
        return ClusterProblem(
            Self.subjectPrefix + label, .warning, summary: "cannot deliver to \(label): \(reason)", effect: effect,
            command: "gwnode notifications test", since: .now())
    }

    func sendIfDue(_ message: @autoclosure () -> NotificationDocument?, changeCount: UInt64 = 0) {
        guard progress.withLock({ progress in progress.schedule.start(at: .now()) }) else { return }
        let message: NotificationDocument? = message()
        receiver.send(message) { [self] failure in
            let newReason: String? = progress.withLock { progress in
                let previous = progress.schedule.lastingFailure
                progress.schedule.finish(failure, at: .now())
                if failure == nil {
                    (progress.delivered, progress.refusedChanges) = (changeCount, 0)
                } else if failure?.isFinal == true, let message {
                    (progress.delivered, progress.refusedChanges) = (
                        changeCount, message.changes.count + message.dropped
                    )
                }
                return progress.schedule.lastingFailure == previous ? nil : progress.schedule.lastingFailure
            }
            guard let newReason else { return }
            Log.warning(
                "cannot deliver to \(label): \(newReason)", [.event("notification-failed"), .reason(newReason)])
        }
    }
}
