import HTTP
import Model
import TLS

/// Hash tables that find the consumers of one shard by API key or by name.
struct APIConsumerShard {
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

    init(_ consumers: [String: APIConsumer], in arena: MemoryArena) {
        let sorted = consumers.sorted { $0.key < $1.key }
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

    func consumer(named name: UnsafeRawBufferPointer, hash: UInt64) -> UnsafePointer<CompiledAPIConsumer>? {
        var slot = Int(truncatingIfNeeded: hash) & (nameSlots.count - 1)
        while nameSlots[slot] >= 0 {
            let consumer = consumers.baseAddress! + Int(nameSlots[slot])
            if consumer.pointee.name.equalsExactly(name) { return consumer }
            slot = (slot + 1) & (nameSlots.count - 1)
        }
        return nil
    }

    func consumer(withKey digest: SecretDigest) -> UnsafePointer<CompiledAPIConsumer>? {
        if keySlots.isEmpty { return nil }
        var slot = Int(truncatingIfNeeded: digest.words.first) & (keySlots.count - 1)
        while keySlots[slot].consumer >= 0 {
            if keySlots[slot].digest == digest { return consumers.baseAddress! + Int(keySlots[slot].consumer) }
            slot = (slot + 1) & (keySlots.count - 1)
        }
        return nil
    }
}
