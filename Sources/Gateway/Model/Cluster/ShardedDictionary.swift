import HTTP

/// A dictionary whose copies share all unchanged shards.
///
/// Other threads hold copies of the replicated state, so a change to a plain dictionary would copy all of it. Here it
/// copies one shard, and comparing two versions skips the shards that they share.
package struct ShardedDictionary<Value: Equatable & Sendable>: Equatable, Sendable, Sequence {
    package private(set) var shards = [[String: Value]](repeating: [:], count: DictionaryShards.count)
    package private(set) var count = 0

    package init() {}

    package var isEmpty: Bool { count == 0 }

    package subscript(key: String) -> Value? {
        get { shards[DictionaryShards.index(of: key)][key] }
        set {
            let index = DictionaryShards.index(of: key)
            count -= shards[index].count
            shards[index][key] = newValue
            count += shards[index].count
        }
    }

    package func makeIterator() -> FlattenSequence<[[String: Value]]>.Iterator {
        (isEmpty ? [] : shards).joined().makeIterator()
    }

    /// Two empty dictionaries need not share their shards, and the control thread compares them at every tick.
    package static func == (one: ShardedDictionary, other: ShardedDictionary) -> Bool {
        one.count == other.count && (one.isEmpty || one.shards == other.shards)
    }
}

package enum DictionaryShards {
    /// With 100,000 entries, a shard has about a hundred.
    package static var count: Int { 1024 }

    /// Uses the high bits, because the hash tables within a shard use the low ones.
    package static func index(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 54) }

    fileprivate static func index(of key: String) -> Int {
        var key = key
        return index(of: key.withUTF8 { StableHash.hash(UnsafeRawBufferPointer($0)) })
    }
}

extension ShardedDictionary {
    /// Returns the keys that were added, removed or given another value since `earlier`.
    package func changedKeys(since earlier: ShardedDictionary) -> [String] {
        if self == earlier { return [] }
        var (keys, index): ([String], Int) = ([], 0)
        while index < shards.count {
            let (new, old) = (shards[index], earlier.shards[index])
            if new != old { keys += new.keys.filter { new[$0] != old[$0] } + old.keys.filter { new[$0] == nil } }
            index += 1
        }
        return keys
    }
}
