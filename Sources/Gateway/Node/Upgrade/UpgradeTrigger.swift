import Admin
import Posix
import Synchronization

/// Forwards upgrade requests from the admin API to the node. Requests fail until the node has started and set a
/// handler.
package final class UpgradeTrigger: Sendable {
    package typealias Completion = AdminCompletion<UpgradeDocument>

    private let handler = Lock<Callback<@Sendable (@escaping Completion) -> Void>?>(nil)

    func setHandler(_ handler: @escaping @Sendable (@escaping Completion) -> Void) {
        self.handler.withLock { $0 = Callback(handler) }
    }

    /// Requests an upgrade. May be called from any thread; the completion runs when the upgrade has succeeded or
    /// failed.
    func requestUpgrade(_ completion: @escaping Completion) {
        guard let handler = handler.withLock({ $0 }) else {
            return completion(.failure(.unavailable("this node is starting")))
        }
        handler.call(completion)
    }
}
