import Model
import Posix
import Synchronization
import TLS

/// Shares this node's encryption keys with other threads, and lets admin operations wait for the cluster's first key.
package final class SharedEncryptionKeyring: Sendable {
    package typealias Completion = @Sendable (SealingKey?) -> Void

    private static let maxWaiters = 64
    private let keyring = Lock(EncryptionKeyring())
    private let waiters = Lock<[(since: Instant, completion: Completion)]>([])

    package init() {}

    var current: EncryptionKeyring { keyring.withLock { $0 } }

    /// Calls `completion` with the key for new values as soon as this node has it, or with nil after a timeout.
    package func waitForKey(_ completion: @escaping Completion) {
        let isQueued = waiters.withLock { waiters in
            guard waiters.count < Self.maxWaiters else { return false }
            waiters.append((.now(), completion))
            return true
        }
        if !isQueued { completion(nil) }
    }

    /// Stores the keys, and ends the waits that have succeeded or lasted for `timeout`.
    package func publish(_ keyring: EncryptionKeyring, timeout: Nanoseconds, at now: Instant) {
        self.keyring.withLock { $0 = keyring }
        let key = keyring.current
        let finished = waiters.withLock { waiters in
            let finished = waiters.prefix { key != nil || $0.since + timeout <= now }.map(\.completion)
            waiters.removeFirst(finished.count)
            return finished
        }
        for completion in finished { completion(key) }
    }
}
