/// The HPACK static table (RFC 7541 appendix A).
struct StaticTable: Sendable {
    /// The shared instance of the HPACK static table, whose memory is never freed.
    static let shared = StaticTable()
    static let count = 61

    private static let fields: [(StaticString, StaticString)] = [
        (":authority", ""), (":method", "GET"), (":method", "POST"), (":path", "/"), (":path", "/index.html"),
        (":scheme", "http"), (":scheme", "https"), (":status", "200"), (":status", "204"), (":status", "206"),
        (":status", "304"), (":status", "400"), (":status", "404"), (":status", "500"), ("accept-charset", ""),
        ("accept-encoding", "gzip, deflate"), ("accept-language", ""), ("accept-ranges", ""), ("accept", ""),
        ("access-control-allow-origin", ""), ("age", ""), ("allow", ""), ("authorization", ""), ("cache-control", ""),
        ("content-disposition", ""), ("content-encoding", ""), ("content-language", ""), ("content-length", ""),
        ("content-location", ""), ("content-range", ""), ("content-type", ""), ("cookie", ""), ("date", ""),
        ("etag", ""),
        ("expect", ""), ("expires", ""), ("from", ""), ("host", ""), ("if-match", ""), ("if-modified-since", ""),
        ("if-none-match", ""), ("if-range", ""), ("if-unmodified-since", ""), ("last-modified", ""), ("link", ""),
        ("location", ""), ("max-forwards", ""), ("proxy-authenticate", ""), ("proxy-authorization", ""), ("range", ""),
        ("referer", ""), ("refresh", ""), ("retry-after", ""), ("server", ""), ("set-cookie", ""),
        ("strict-transport-security", ""), ("transfer-encoding", ""), ("user-agent", ""), ("vary", ""), ("via", ""),
        ("www-authenticate", ""),
    ]
    private static let bucketCount = 256

    /// The entries of the static table by HPACK index, which starts at 1.
    private nonisolated(unsafe) let entries: UnsafeMutablePointer<HTTP2Field>
    /// A hash table with linear probing that maps a name to the index of its first entry. An empty bucket holds 0.
    private nonisolated(unsafe) let nameBuckets: UnsafeMutablePointer<UInt8>

    private init() {
        entries = .allocate(capacity: Self.count + 1)
        nameBuckets = .allocate(capacity: Self.bucketCount)
        nameBuckets.initialize(repeating: 0, count: Self.bucketCount)
        for (index, (name, value)) in zip(1..., Self.fields) {
            let name = UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
            let value = UnsafeRawBufferPointer(start: value.utf8Start, count: value.utf8CodeUnitCount)
            let field = HTTP2Field(name: name, value: value, role: HTTP2Field.FieldRole(name), isValid: true)
            (entries + index).initialize(to: field)
            let hash = HPACKFieldHash.hash(name)
            guard firstIndex(name, hash) == 0 else { continue }
            var bucket = Int(truncatingIfNeeded: hash) & (Self.bucketCount - 1)
            while nameBuckets[bucket] != 0 { bucket = (bucket + 1) & (Self.bucketCount - 1) }
            nameBuckets[bucket] = UInt8(index)
        }
    }

    @inline(__always)
    subscript(index: Int) -> HTTP2Field { entries[index] }

    /// Returns the index of the first HPACK static table entry with `name`, whose hash is `hash`, or 0 if there is
    /// none.
    func firstIndex(_ name: UnsafeRawBufferPointer, _ hash: UInt64) -> Int {
        var bucket = Int(truncatingIfNeeded: hash) & (Self.bucketCount - 1)
        while nameBuckets[bucket] != 0 {
            if entries[Int(nameBuckets[bucket])].name.equalsExactly(name) { return Int(nameBuckets[bucket]) }
            bucket = (bucket + 1) & (Self.bucketCount - 1)
        }
        return 0
    }

    /// Returns the index of the HPACK static table entry that has `value` and the same name as the entry at `index`, or
    /// nil if there is none.
    func index(of value: UnsafeRawBufferPointer, from index: Int) -> Int? {
        var index = index
        while !entries[index].value.isEmpty {
            if entries[index].value.equalsExactly(value) { return index }
            let name = entries[index].name
            index += 1
            guard index <= Self.count, entries[index].name.equalsExactly(name) else { return nil }
        }
        return nil
    }
}
