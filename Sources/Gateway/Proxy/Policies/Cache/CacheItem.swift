import Posix

/// An object that sets hold by its identity.
package protocol IdentityHashable: AnyObject, Hashable {}

extension IdentityHashable {
    package static func == (left: Self, right: Self) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// Something that the cache can evict: an entry or one of its responses. The lock of its shard protects the properties.
package class CacheItem: @unchecked Sendable {
    /// The hash of the entry's key.
    final let entryHash: UInt64
    final var lastUsed = Instant.zero
    /// The position in the shard's list of items, for removal in constant time.
    final var position = 0

    init(entryHash: UInt64) { self.entryHash = entryHash }
}
