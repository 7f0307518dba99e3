import HTTP

/// Finds the longest configured path of a host that is a prefix of a request's path, at a segment boundary.
///
/// One open-addressing hash table holds all pairs of host and path. A lookup walks the path once, hashing
/// incrementally, and probes at each segment boundary, so its cost depends on the path and not on the size of the
/// table.
struct PathPrefixTable {
    /// The kind of host pattern under which a path is registered.
    enum HostScope: UInt8 {
        case exact = 1
        case wildcard = 2
        case any = 3
        /// The path applies to every host, even to hosts that have routes of their own (`everyHost`).
        case every = 4
    }

    struct Key: Hashable {
        /// The key of a route in the path table: its `HostScope`, the host, a zero byte and the path. The path `/` is
        /// stored as empty, so that it matches before the first segment.
        fileprivate(set) var bytes: [UInt8]
        private let pathStart: Int

        init(_ scope: HostScope, host: String, path: String) {
            bytes = [scope.rawValue] + Array(host.utf8) + [0]
            pathStart = bytes.count
            if path != "/" { bytes += PathNormalizer.normalizedForm(of: path) }
        }

        /// The key for the same host with the last path segment removed, or nil if the path is `/`.
        var parent: Key? {
            guard let slash = bytes[pathStart...].lastIndex(of: .slash) else { return nil }
            var parent = self
            parent.bytes.removeSubrange(slash...)
            return parent
        }

        var pathLength: Int { bytes.count - pathStart }
    }

    /// The value that is stored for the matching prefix, and the length of that prefix.
    struct Match {
        var value: Int32
        var length: Int
    }

    private struct Bucket {
        var hash: UInt64 = 0
        var offset: Int32 = 0
        var length: Int32 = 0
        var value: Int32 = PathPrefixTable.emptyValue
    }

    private static let emptyValue = Int32.min

    private let buckets: UnsafeBufferPointer<Bucket>
    private let bytes: UnsafeBufferPointer<UInt8>
    private let maxPathLength: Int

    init(_ entries: [(key: Key, value: Int32)], in arena: MemoryArena) {
        var capacity = 8
        while capacity < entries.count * 2 { capacity *= 2 }
        var buckets = [Bucket](repeating: Bucket(), count: capacity)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(entries.reduce(0) { $0 + $1.key.bytes.count })
        for (key, value) in entries {
            let hash = key.bytes.reduce(PathPrefixTable.emptyHash) { PathPrefixTable.extend($0, $1) }
            var index = Int(truncatingIfNeeded: hash) & (capacity - 1)
            while buckets[index].value != PathPrefixTable.emptyValue { index = (index + 1) & (capacity - 1) }
            buckets[index] = Bucket(
                hash: hash, offset: Int32(bytes.count), length: Int32(key.bytes.count), value: value)
            bytes += key.bytes
        }
        maxPathLength = entries.map(\.key.pathLength).max() ?? 0
        self.buckets = arena.copy(buckets)
        self.bytes = arena.copy(bytes)
    }

    /// Returns the longest configured path for `host` that is a prefix of `path` at a segment boundary, or nil if there
    /// is none.
    ///
    /// - Parameters:
    ///   - start: The offset in `host` of the part to match, such as the suffix after a wildcard.
    ///   - path: The normalized request path, which starts with `/`.
    func longestPrefix(_ scope: HostScope, host: RawSpan, from start: Int, path: RawSpan) -> Match? {
        var hash = PathPrefixTable.extend(PathPrefixTable.emptyHash, scope.rawValue)
        var position = start
        while position < host.byteCount {
            hash = PathPrefixTable.extend(hash, lowercased(ByteScanner.byte(host, position)))
            position += 1
        }
        hash = PathPrefixTable.extend(hash, 0)
        var best: Match?
        if let value = find(hash, scope, host: host, from: start, path: path, length: 0) {
            best = Match(value: value, length: 0)
        }
        let end = min(path.byteCount, maxPathLength)
        for index in 0..<end {
            hash = PathPrefixTable.extend(hash, ByteScanner.byte(path, index))
            let length = index + 1
            guard length == path.byteCount || ByteScanner.byte(path, length) == .slash else { continue }
            if let value = find(hash, scope, host: host, from: start, path: path, length: length) {
                best = Match(value: value, length: length)
            }
        }
        return best
    }

    private func find(
        _ hash: UInt64, _ scope: HostScope, host: RawSpan, from start: Int, path: RawSpan, length: Int
    ) -> Int32? {
        let mask = buckets.count - 1
        var index = Int(truncatingIfNeeded: hash) & mask
        while buckets[index].value != PathPrefixTable.emptyValue {
            let bucket = buckets[index]
            if bucket.hash == hash, matches(bucket, scope, host: host, from: start, path: path, length: length) {
                return bucket.value
            }
            index = (index + 1) & mask
        }
        return nil
    }

    private func matches(
        _ bucket: Bucket, _ scope: HostScope, host: RawSpan, from start: Int, path: RawSpan, length: Int
    ) -> Bool {
        let hostLength = host.byteCount - start
        guard Int(bucket.length) == 1 + hostLength + 1 + length else { return false }
        let hostOffset = Int(bucket.offset) + 1
        let pathOffset = hostOffset + hostLength + 1
        guard bytes[hostOffset - 1] == scope.rawValue, bytes[pathOffset - 1] == 0 else { return false }
        for index in 0..<hostLength where bytes[hostOffset + index] != lowercased(ByteScanner.byte(host, start + index))
        {
            return false
        }
        for index in 0..<length where bytes[pathOffset + index] != ByteScanner.byte(path, index) { return false }
        return true
    }

    private static let emptyHash: UInt64 = 0xcbf2_9ce4_8422_2325

    /// Adds one byte to an FNV-1a hash, at the cost of one multiplication.
    @inline(__always)
    private static func extend(_ hash: UInt64, _ byte: UInt8) -> UInt64 { (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
}

@inline(__always)
private func lowercased(_ byte: UInt8) -> UInt8 { byte >= 65 && byte <= 90 ? byte | 0x20 : byte }
