import HTTP
import Model
import Posix

/// Maps TLS server names to values: an exact name first, then the longest wildcard, then `*`.
struct ServerNameTable<Value> {
    private struct Entry {
        let hash: UInt64
        /// An exact name, or the suffix of a wildcard with its leading dot.
        let key: UnsafeRawBufferPointer
        let value: Value
    }

    /// The entries, sorted by hash.
    private let entries: UnsafeBufferPointer<Entry>
    /// The value for other names, and for clients that send none.
    let fallback: Value?

    init(_ values: [HostPattern: Value], in arena: MemoryArena) {
        let entries = values.compactMap { pattern, value -> Entry? in
            let key: UnsafeRawBufferPointer
            switch pattern {
            case .any: return nil
            case .exact(let name): key = arena.copy(name)
            case .wildcard(let suffix): key = arena.copy(".\(suffix)")
            }
            return Entry(hash: StableHash.hash(key), key: key, value: value)
        }
        self.entries = arena.copy(entries.sorted { $0.hash < $1.hash })
        fallback = values[.any]
    }

    /// - Parameter name: The name in lowercase. It is empty if the client sent none.
    func value(for name: UnsafeRawBufferPointer) -> Value? {
        if name.first == .period { return fallback }
        for start in name.indices where start == 0 || name[start] == .period {
            if let value = find(UnsafeRawBufferPointer(rebasing: name[start...])) { return value }
        }
        return fallback
    }

    private func find(_ key: UnsafeRawBufferPointer) -> Value? {
        let hash = StableHash.hash(key)
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].hash < hash { low = middle + 1 } else { high = middle }
        }
        return entries[low...].prefix { $0.hash == hash }.first { $0.key.elementsEqual(key) }?.value
    }
}
