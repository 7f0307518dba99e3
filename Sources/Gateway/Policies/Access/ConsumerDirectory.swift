import Posix
import TLS

/// An immutable snapshot of all consumers for lookups by workers. It is rebuilt whenever a consumer changes, and
/// routing tables keep it alive.
package final class ConsumerDirectory: @unchecked Sendable {
    let index: ConsumerIndex
    private let memory = MemoryArena()

    package static let none = ConsumerDirectory(Consumers())

    package init(_ consumers: Consumers) { index = ConsumerIndex(consumers, in: memory) }
}

/// A consumer or other authenticated identity in arena memory, which workers can read without reference counting.
struct CompiledConsumer {
    let name: UnsafeRawBufferPointer
    /// The consumer's groups in the form that routes use: `group:NAME`.
    let groups: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The field lines, such as `X-Consumer-Name`, that identify the consumer to backends.
    let lines: UnsafeRawBufferPointer
    let hash: UInt64
    /// The encoded password hash from the replicated state, or empty if the consumer has no password.
    let password: UnsafeRawBufferPointer
    let passwordDigest: SecretDigest

    /// - Parameter extraLines: Field lines for backends in addition to `X-Consumer-Name` and `X-Consumer-Groups`.
    private init(
        _ name: String, groups: [String], password: PasswordHash? = nil, more: String = "", in memory: MemoryArena
    ) {
        self.name = memory.copy(name)
        self.groups = memory.copy(groups.map { memory.copy("group:\($0)") })
        // Backends would parse a group name that contains a comma as two groups.
        let told = groups.filter { !$0.utf8.contains(UInt8(ascii: ",")) }
        let groupLine = told.isEmpty ? "" : "X-Consumer-Groups: \(told.joined(separator: ", "))\r\n"
        lines = memory.copy("X-Consumer-Name: \(name)\r\n\(groupLine)\(more)")
        hash = StableHash.hash(self.name)
        self.password = memory.copy(password?.text ?? "")
        passwordDigest = SecretDigest(of: self.password)
    }

    fileprivate init(_ name: String, _ consumer: Consumer, in memory: MemoryArena) {
        self.init(name, groups: consumer.groups, password: consumer.password, in: memory)
    }

    /// Creates the consumer for an identity that a JWT or a forward-auth server has established.
    init(_ identity: AuthenticatedIdentity, in memory: MemoryArena) {
        self.init(identity.name, groups: identity.groups, more: identity.lines, in: memory)
    }
}

/// Hash tables that find a consumer by API key or by name. A `ConsumerDirectory` owns their memory.
struct ConsumerIndex {
    private struct KeySlot {
        var digest: SecretDigest
        /// An index into `consumers`, or -1 if the slot is empty.
        var consumer: Int32
    }

    private let consumers: UnsafeBufferPointer<CompiledConsumer>
    /// An open-addressing table of API keys, indexed directly by their uniformly distributed digests. It is at most
    /// half full, and has no slots if there are no keys.
    private let places: UnsafeBufferPointer<KeySlot>
    /// An open-addressing table of indices into `consumers`, by the hash of the name. Empty slots hold -1.
    private let names: UnsafeBufferPointer<Int32>

    fileprivate init(_ consumers: Consumers, in memory: MemoryArena) {
        let sorted = consumers.entries.sorted { $0.key < $1.key }
        self.consumers = memory.copy(sorted.map { CompiledConsumer($0.key, $0.value, in: memory) })
        let keyCount = sorted.reduce(0) { $0 + $1.value.keys.count }
        var count = 2
        while count < 2 * keyCount { count *= 2 }
        let free = KeySlot(digest: SecretDigest(SecretDigest.InlineWords()), consumer: -1)
        var places = keyCount == 0 ? [] : [KeySlot](repeating: free, count: count)
        for (index, consumer) in sorted.enumerated() {
            for key in consumer.value.keys {
                var place = Int(truncatingIfNeeded: key.digest.words.first) & (count - 1)
                while places[place].consumer >= 0 { place = (place + 1) & (count - 1) }
                places[place] = KeySlot(digest: key.digest, consumer: Int32(index))
            }
        }
        self.places = memory.copy(places)
        count = 2
        while count < 2 * sorted.count { count *= 2 }
        var names = [Int32](repeating: -1, count: count)
        for (index, consumer) in self.consumers.enumerated() {
            var place = Int(truncatingIfNeeded: consumer.hash) & (count - 1)
            while names[place] >= 0 { place = (place + 1) & (count - 1) }
            names[place] = Int32(index)
        }
        self.names = memory.copy(names)
    }

    func consumer(named name: UnsafeRawBufferPointer) -> UnsafePointer<CompiledConsumer>? {
        var place = Int(truncatingIfNeeded: StableHash.hash(name)) & (names.count - 1)
        while names[place] >= 0 {
            let consumer = consumers.baseAddress! + Int(names[place])
            if consumer.pointee.name.isExactly(name) { return consumer }
            place = (place + 1) & (names.count - 1)
        }
        return nil
    }

    func consumer(showing secret: UnsafeRawBufferPointer) -> UnsafePointer<CompiledConsumer>? {
        if places.isEmpty { return nil }
        let digest = SecretDigest(of: secret)
        var place = Int(truncatingIfNeeded: digest.words.first) & (places.count - 1)
        while places[place].consumer >= 0 {
            if places[place].digest == digest { return consumers.baseAddress! + Int(places[place].consumer) }
            place = (place + 1) & (places.count - 1)
        }
        return nil
    }
}
