import Posix
import TLS

/// Consumers whose credentials already exist elsewhere. They are added together or not at all.
package struct APIConsumerImport: Equatable, Sendable {
    package enum Limit {
        /// Every node applies an import on its consensus thread, which must not miss a heartbeat.
        package static let consumers = 10_000
        package static let keyBytes = 8...512
    }

    package struct Entry: Equatable, Sendable {
        package var name: String
        /// Groups and keys are added to those of an existing consumer, and a password replaces its password.
        package var consumer: APIConsumer

        package init(_ name: String, _ consumer: APIConsumer) {
            self.name = name
            self.consumer = consumer
        }
    }

    package var entries: [Entry]
    package var author: String
    package var at: WallTime

    package init(_ entries: [Entry], author: String, at: WallTime) {
        self.entries = entries
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

extension StoredAPIKey {
    /// Returns nil unless clients can send `key` in a header. Its ID is the start of its digest, because the start of a
    /// key that was made elsewhere may be most of its secret, or the same for all keys.
    package init?(importing key: String, at time: WallTime) {
        guard APIConsumerImport.Limit.keyBytes ~= key.utf8.count, key.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
            return nil
        }
        let digest = SecretDigest(of: key)
        let digits = String(digest.words.first.bigEndian >> 32 | 1 << 32, radix: 16).dropFirst()
        self.init(id: "sha256-\(digits)", digest: digest, createdAt: time)
    }
}
