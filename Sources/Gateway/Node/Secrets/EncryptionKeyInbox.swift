import Posix
import Raft
import State
import Synchronization

/// Queues other nodes' requests for the cluster's encryption key, and their replies, on the way from the consensus
/// thread to the control thread.
package final class EncryptionKeyInbox: Sendable {
    private static let capacity = 64
    private let messages = Lock<[(EncryptionKeyMessage, NodeID)]>([])

    package init() {}

    package func enqueue(_ message: [UInt8], from node: NodeID) {
        guard let message = try? EncryptionKeyMessage(decoding: message) else { return }
        messages.withLock { if $0.count < Self.capacity { $0.append((message, node)) } }
    }

    package func take() -> [(EncryptionKeyMessage, NodeID)] {
        messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
    }
}
