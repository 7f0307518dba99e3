import Gateway
import Posix
import Synchronization

/// Forwards upgrade requests from the admin API to the node. Requests fail until the node has started and set a
/// handler.
final class UpgradeTrigger: Sendable {
    typealias Completion = AdminServices.Completion<UpgradeDocument>

    private let begin = Mutex<(@Sendable (@escaping Completion) -> Void)?>(nil)

    func open(_ begin: @escaping @Sendable (@escaping Completion) -> Void) {
        self.begin.withLock { $0 = begin }
    }

    /// Requests an upgrade. May be called from any thread; the completion runs when the upgrade has succeeded or
    /// failed.
    func ask(_ completion: @escaping Completion) {
        guard let begin = begin.withLock({ $0 }) else {
            return completion(.failure(.unavailable("this node is starting")))
        }
        begin(completion)
    }
}
