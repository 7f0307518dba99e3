/// Encodes HPACK header blocks (RFC 7541). A field enters the dynamic table only if it is the first with its name or
/// repeats with the same value, so that fields whose values always change do not evict the others.
public struct HPACKEncoder {
    /// An upper bound for the encoded bytes that a field needs beyond its name and value, and that a block needs beyond
    /// its fields.
    static let maxOverhead = 16
    private static let bucketCount = 64

    /// Fields with longer names are never added to the dynamic table.
    private static let maxIndexedNameLength = 64
    private static let staticGuessBase: UInt8 = 128

    private var table = DynamicTable()
    /// Hash tables of likely ring indices in the dynamic table. `fieldBuckets` is keyed by name and value, and
    /// `nameBuckets` by name alone.
    private var fieldBuckets = InlineArray<64, UInt8>(repeating: 0)
    private var nameBuckets = InlineArray<64, UInt8>(repeating: 0)
    /// The hashes of recent fields that were not found in the HPACK dynamic table. A field that misses a second time is
    /// added to the table.
    private var missedHashes = InlineArray<64, UInt16>(repeating: 0)
    /// Predicts each field's table entry from the field's position and the head's field count, since most heads
    /// resemble the previous one. A value is a ring index in the dynamic table, or `staticGuessBase` plus a static
    /// table index.
    private var guesses = InlineArray<64, UInt8>(repeating: 0)
    /// The smallest table size that the peer has set since the last header block. The next block must signal it (RFC
    /// 7541 section 4.2).
    private var minPendingTableSize: Int?
    /// True if strings are Huffman-coded whenever that makes them shorter. This pays off only on a long network path.
    private let usesHuffman: Bool

    public init(usesHuffman: Bool) { self.usesHuffman = usesHuffman }

    public func deallocate() { table.deallocate() }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE, capped at the default size.
    public mutating func setMaxTableSize(_ limit: Int) {
        let limit = min(limit, DynamicTable.defaultMaxSize)
        minPendingTableSize = min(minPendingTableSize ?? limit, limit)
        table.setMaxSize(limit)
    }

    /// Encodes a header block at `target`, which must have space for `fields.maxEncodedSize` bytes, and returns the end
    /// of the block.
    public mutating func encode(_ fields: borrowing HTTP2FieldList, to target: UnsafeMutableRawPointer)
        -> UnsafeMutableRawPointer
    {
        var output = HPACKBlockWriter(target)
        if let minPendingTableSize {
            if minPendingTableSize < table.maxSize { output.write(minPendingTableSize, prefixBits: 5, 0x20) }
            output.write(table.maxSize, prefixBits: 5, 0x20)
            self.minPendingTableSize = nil
        }
        for index in 0..<fields.count {
            let (field, bucket) = (fields[index], (11 &* fields.count &+ index) & (Self.bucketCount - 1))
            if let index = guessedIndex(field, from: guesses[bucket]) {
                output.write(index, prefixBits: 7, 0x80)
            } else if field.name.count <= Self.maxIndexedNameLength {
                encode(field, bucket, to: &output)
            } else {
                encodeWithLongName(field, to: &output)
            }
        }
        return output.end
    }

    /// Checks a prediction, made from earlier heads, of which HPACK table entry holds `field`. Returns the entry's
    /// index if the prediction is right, and nil otherwise.
    @inline(__always)
    private func guessedIndex(_ field: HTTP2FieldList.Field, from guess: UInt8) -> Int? {
        if guess >= Self.staticGuessBase {
            let index = Int(guess - Self.staticGuessBase)
            let match = StaticTable.shared[index]
            return match.value.equalsExactly(field.value) && HPACKFieldHash.equalsLowercased(match.name, field.name)
                ? index : nil
        }
        guard let age = table.age(at: Int(guess)) else { return nil }
        let match = table[age]
        let isEqual = match.value.equalsExactly(field.value) && HPACKFieldHash.equalsLowercased(match.name, field.name)
        return isEqual ? StaticTable.count + 1 + age : nil
    }

    private mutating func encode(_ field: HTTP2FieldList.Field, _ bucket: Int, to output: inout HPACKBlockWriter) {
        var text = InlineArray<8, UInt64>(repeating: 0)
        withUnsafeMutableBytes(of: &text) { text in
            guard let start = text.baseAddress else { return }
            let hash = HPACKFieldHash.lowercaseAndHash(field.name, into: start)
            encode(
                UnsafeRawBufferPointer(start: start, count: field.name.count), hash, field.value, bucket, to: &output)
        }
    }

    private mutating func encode(
        _ name: UnsafeRawBufferPointer, _ nameHash: UInt64, _ value: UnsafeRawBufferPointer, _ guess: Int,
        to output: inout HPACKBlockWriter
    ) {
        var index = StaticTable.shared.firstIndex(name, nameHash)
        if Self.isSensitive(name) {
            output.write(index, prefixBits: 4, 0x10)
            return output.write(value, usesHuffman: usesHuffman)
        }
        if index > 0, let match = StaticTable.shared.index(of: value, from: index) {
            guesses[guess] = Self.staticGuessBase + UInt8(match)
            return output.write(match, prefixBits: 7, 0x80)
        }
        let hash = HPACKFieldHash.hash(value, from: nameHash)
        let bucket = Int(hash >> 32) & (Self.bucketCount - 1)
        if let age = table.age(at: Int(fieldBuckets[bucket])), table[age].value.equalsExactly(value),
            table[age].name.equalsExactly(name)
        {
            guesses[guess] = fieldBuckets[bucket]
            return output.write(StaticTable.count + 1 + age, prefixBits: 7, 0x80)
        }
        let nameBucket = Int(nameHash >> 32) & (Self.bucketCount - 1)
        let age = table.age(at: Int(nameBuckets[nameBucket])).flatMap { table[$0].name.equalsExactly(name) ? $0 : nil }
        if index == 0, let age { index = StaticTable.count + 1 + age }
        if age == nil || missedHashes[bucket] == UInt16(truncatingIfNeeded: hash), table.fits(name, value) {
            output.write(index, prefixBits: 6, 0x40)
            let entry = UInt8(table.insert(name, value, tag: 0))
            (fieldBuckets[bucket], nameBuckets[nameBucket], guesses[guess]) = (entry, entry, entry)
        } else {
            missedHashes[bucket] = UInt16(truncatingIfNeeded: hash)
            output.write(index, prefixBits: 4, 0)
        }
        if index == 0 { output.write(name, usesHuffman: usesHuffman) }
        output.write(value, usesHuffman: usesHuffman)
    }

    /// Returns whether a field must never be indexed. An attacker who can send fields on the same connection and
    /// observe their compressed size could otherwise guess its value (RFC 7541 section 7.1).
    private static func isSensitive(_ name: UnsafeRawBufferPointer) -> Bool {
        switch name.count {
        case 6: name.equalsExactly("cookie")
        case 10: name.equalsExactly("set-cookie")
        case 13: name.equalsExactly("authorization")
        case 19: name.equalsExactly("proxy-authorization")
        default: false
        }
    }

    private func encodeWithLongName(_ field: HTTP2FieldList.Field, to output: inout HPACKBlockWriter) {
        output.write(0, prefixBits: 4, 0)
        output.write(lowercasing: field.name)
        output.write(field.value, usesHuffman: usesHuffman)
    }
}

/// Writes the integers and string literals of a header block (RFC 7541 section 5).
private struct HPACKBlockWriter {
    private(set) var end: UnsafeMutableRawPointer

    init(_ start: UnsafeMutableRawPointer) { end = start }

    @inline(__always)
    private mutating func put(_ byte: UInt8) {
        end.storeBytes(of: byte, as: UInt8.self)
        end += 1
    }

    /// Writes an HPACK integer that starts in the low `prefixBits` bits of a byte whose high bits are `pattern`.
    @inline(__always)
    mutating func write(_ number: Int, prefixBits: UInt8, _ pattern: UInt8) {
        let mask = 1 << Int(prefixBits) - 1
        if number < mask { return put(pattern | UInt8(number)) }
        put(pattern | UInt8(mask))
        var rest = number - mask
        while rest >= 0x80 {
            put(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        put(UInt8(rest))
    }

    mutating func write(_ text: UnsafeRawBufferPointer, usesHuffman: Bool) {
        if usesHuffman {
            let count = HuffmanCode.shared.encodedLength(text)
            if count < text.count {
                write(count, prefixBits: 7, 0x80)
                end = UnsafeMutableRawPointer(
                    HuffmanCode.shared.encode(text, into: end.assumingMemoryBound(to: UInt8.self)))
                return
            }
        }
        write(text.count, prefixBits: 7, 0)
        guard let source = text.baseAddress else { return }
        end.copyMemory(from: source, byteCount: text.count)
        end += text.count
    }

    mutating func write(lowercasing text: UnsafeRawBufferPointer) {
        write(text.count, prefixBits: 7, 0)
        for byte in text { put(byte.lowercased) }
    }
}
