import HTTP
import Model
import Posix
import TLS

/// An immutable snapshot of all API consumers (clients with credentials), in which workers look up API keys and names.
/// It is rebuilt whenever a consumer changes, and routing tables keep it alive.
package final class APIConsumerDirectory: @unchecked Sendable {
    let index: APIConsumerLookupTables
    private let arena = MemoryArena()

    package static let none = APIConsumerDirectory(APIConsumers())

    package init(_ consumers: APIConsumers) { index = APIConsumerLookupTables(consumers, in: arena) }
}

/// A consumer or other authenticated identity in arena memory, which workers can read without reference counting.
struct CompiledAPIConsumer {
    let name: UnsafeRawBufferPointer
    /// The consumer's groups in the form that routes use: `group:NAME`.
    let groups: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The field lines, such as `X-Consumer-Name`, that identify the consumer to backends.
    let identityLines: UnsafeRawBufferPointer
    let hash: UInt64
    /// The encoded password hash from the replicated state, or empty if the consumer has no password.
    let passwordHash: UnsafeRawBufferPointer
    let passwordDigest: SecretDigest

    /// Compiles an API consumer into `arena`, with the header lines that identify it to backends.
    ///
    /// - Parameter extraLines: Header lines for backends in addition to `X-Consumer-Name` and `X-Consumer-Groups`.
    private init(
        _ name: String, groups: [String], passwordHash: PasswordHash? = nil, extraLines: String = "",
        in arena: MemoryArena
    ) {
        self.name = arena.copy(name)
        self.groups = arena.copy(groups.map { arena.copy("group:\($0)") })
        // Leave group names with a comma out of `X-Consumer-Groups`, because backends would parse such a name as two
        // groups.
        let forwardableGroups = groups.filter { !$0.utf8.contains(UInt8(ascii: ",")) }
        let groupLine =
            forwardableGroups.isEmpty ? "" : "X-Consumer-Groups: \(forwardableGroups.joined(separator: ", "))\r\n"
        identityLines = arena.copy("X-Consumer-Name: \(name)\r\n\(groupLine)\(extraLines)")
        hash = StableHash.hash(self.name)
        self.passwordHash = arena.copy(passwordHash?.text ?? "")
        passwordDigest = SecretDigest(of: self.passwordHash)
    }

    fileprivate init(_ name: String, _ consumer: APIConsumer, in arena: MemoryArena) {
        self.init(name, groups: consumer.groups, passwordHash: consumer.password, in: arena)
    }

    /// Creates the consumer for an identity that a JWT or a forward-auth server has established.
    init(_ identity: AuthenticatedIdentity, in arena: MemoryArena) {
        self.init(identity.name, groups: identity.groups, extraLines: identity.headerLines, in: arena)
    }
}

/// Hash tables that find a consumer by API key or by name. A `APIConsumerDirectory` owns their memory.
struct APIConsumerLookupTables {
    private struct KeySlot {
        var digest: SecretDigest
        /// The index in `consumers` of the consumer that owns this API key, or -1 if the hash table slot is empty.
        var consumer: Int32
    }

    private let consumers: UnsafeBufferPointer<CompiledAPIConsumer>
    /// An open-addressing table of API keys, indexed directly by their uniformly distributed digests. It is at most
    /// half full, and has no slots if there are no keys.
    private let keySlots: UnsafeBufferPointer<KeySlot>
    /// An open-addressing table of indices into `consumers`, by the hash of the name. Empty slots hold -1.
    private let nameSlots: UnsafeBufferPointer<Int32>

    fileprivate init(_ consumers: APIConsumers, in arena: MemoryArena) {
        let sorted = consumers.entries.sorted { $0.key < $1.key }
        self.consumers = arena.copy(sorted.map { CompiledAPIConsumer($0.key, $0.value, in: arena) })
        let keyCount = sorted.reduce(0) { $0 + $1.value.keys.count }
        var count = 2
        while count < 2 * keyCount { count *= 2 }
        let emptySlot = KeySlot(digest: SecretDigest(SecretDigest.InlineWords()), consumer: -1)
        var keySlots = keyCount == 0 ? [] : [KeySlot](repeating: emptySlot, count: count)
        for (index, consumer) in sorted.enumerated() {
            for key in consumer.value.keys {
                var slot = Int(truncatingIfNeeded: key.digest.words.first) & (count - 1)
                while keySlots[slot].consumer >= 0 { slot = (slot + 1) & (count - 1) }
                keySlots[slot] = KeySlot(digest: key.digest, consumer: Int32(index))
            }
        }
        self.keySlots = arena.copy(keySlots)
        count = 2
        while count < 2 * sorted.count { count *= 2 }
        var nameSlots = [Int32](repeating: -1, count: count)
        for (index, consumer) in self.consumers.enumerated() {
            var slot = Int(truncatingIfNeeded: consumer.hash) & (count - 1)
            while nameSlots[slot] >= 0 { slot = (slot + 1) & (count - 1) }
            nameSlots[slot] = Int32(index)
        }
        self.nameSlots = arena.copy(nameSlots)
    }

    func consumer(named name: UnsafeRawBufferPointer) -> UnsafePointer<CompiledAPIConsumer>? {
        var slot = Int(truncatingIfNeeded: StableHash.hash(name)) & (nameSlots.count - 1)
        while nameSlots[slot] >= 0 {
            let consumer = consumers.baseAddress! + Int(nameSlots[slot])
            if consumer.pointee.name.equalsExactly(name) { return consumer }
            slot = (slot + 1) & (nameSlots.count - 1)
        }
        return nil
    }

    func consumer(withKey secret: UnsafeRawBufferPointer) -> UnsafePointer<CompiledAPIConsumer>? {
        if keySlots.isEmpty { return nil }
        let digest = SecretDigest(of: secret)
        var slot = Int(truncatingIfNeeded: digest.words.first) & (keySlots.count - 1)
        while keySlots[slot].consumer >= 0 {
            if keySlots[slot].digest == digest { return consumers.baseAddress! + Int(keySlots[slot].consumer) }
            slot = (slot + 1) & (keySlots.count - 1)
        }
        return nil
    }
}
