/// Encodes HPACK header blocks (RFC 7541). A field enters the dynamic table only if it is the first with its name or
/// repeats with the same value, so that fields whose values always change do not evict the others.
package struct HPACKEncoder {
    /// An upper bound for the encoded bytes that a field needs beyond its name and value, and that a block needs beyond
    /// its fields.
    static let overhead = 16
    private static let places = 64

    /// Fields with longer names are never added to the dynamic table.
    private static let longestName = 64
    private static let known: UInt8 = 128

    private var memory = DynamicTable()
    /// Hash tables of likely ring indices in the dynamic table. `fieldBuckets` is keyed by name and value, and
    /// `nameBuckets` by name alone.
    private var fields = InlineArray<64, UInt8>(repeating: 0)
    private var names = InlineArray<64, UInt8>(repeating: 0)
    /// The hashes of recent fields that were not found in the dynamic table. A field that misses a second time is
    /// added.
    private var missed = InlineArray<64, UInt16>(repeating: 0)
    /// Predicts each field's table entry from the field's position and the head's field count, since most heads
    /// resemble the previous one. A value is a ring index in the dynamic table, or `staticGuessBase` plus a static
    /// table index.
    private var guesses = InlineArray<64, UInt8>(repeating: 0)
    /// The smallest table size that the peer has set since the last header block. The next block must signal it (RFC
    /// 7541 section 4.2).
    private var smallestLimit: Int?
    /// True if strings are Huffman-coded whenever that makes them shorter. This pays off only on a long network path.
    private let isCompact: Bool

    package init(isCompact: Bool) { self.isCompact = isCompact }

    package func deallocate() { memory.deallocate() }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE, capped at the default size.
    package mutating func setLimit(_ limit: Int) {
        let limit = min(limit, DynamicTable.standardLimit)
        smallestLimit = min(smallestLimit ?? limit, limit)
        memory.setLimit(limit)
    }

    /// Encodes a header block at `target`, which must have space for `fields.maxEncodedSize` bytes, and returns the end
    /// of the block.
    package mutating func encode(_ fields: borrowing HTTP2FieldList, to target: UnsafeMutableRawPointer)
        -> UnsafeMutableRawPointer
    {
        var output = HPACKBlockWriter(target)
        if let smallestLimit {
            if smallestLimit < memory.limit { output.write(smallestLimit, bits: 5, 0x20) }
            output.write(memory.limit, bits: 5, 0x20)
            self.smallestLimit = nil
        }
        for index in 0..<fields.count {
            let (field, place) = (fields[index], (11 &* fields.count &+ index) & (Self.places - 1))
            if let index = recall(field, from: guesses[place]) {
                output.write(index, bits: 7, 0x80)
            } else if field.name.count <= Self.longestName {
                encode(field, place, to: &output)
            } else {
                encodeLong(field, to: &output)
            }
        }
        return output.end
    }

    /// Returns the HPACK index of the guessed table entry if that entry equals `field`, and nil otherwise.
    @inline(__always)
    private func recall(_ field: HTTP2FieldList.Field, from guess: UInt8) -> Int? {
        if guess >= Self.known {
            let index = Int(guess - Self.known)
            let known = StaticTable.standard[index]
            return known.value.isExactly(field.value) && HPACKFieldHash.isSame(known.name, field.name) ? index : nil
        }
        guard let age = memory.age(at: Int(guess)) else { return nil }
        let known = memory[age]
        let isSame = known.value.isExactly(field.value) && HPACKFieldHash.isSame(known.name, field.name)
        return isSame ? StaticTable.count + 1 + age : nil
    }

    private mutating func encode(_ field: HTTP2FieldList.Field, _ place: Int, to output: inout HPACKBlockWriter) {
        var text = InlineArray<8, UInt64>(repeating: 0)
        withUnsafeMutableBytes(of: &text) { text in
            guard let start = text.baseAddress else { return }
            let hash = HPACKFieldHash.fold(field.name, into: start)
            encode(UnsafeRawBufferPointer(start: start, count: field.name.count), hash, field.value, place, to: &output)
        }
    }

    private mutating func encode(
        _ name: UnsafeRawBufferPointer, _ nameHash: UInt64, _ value: UnsafeRawBufferPointer, _ guess: Int,
        to output: inout HPACKBlockWriter
    ) {
        var index = StaticTable.standard.first(name, nameHash)
        if Self.isSecret(name) {
            output.write(index, bits: 4, 0x10)
            return output.write(value, isCompact: isCompact)
        }
        if index > 0, let known = StaticTable.standard.index(of: value, from: index) {
            guesses[guess] = Self.known + UInt8(known)
            return output.write(known, bits: 7, 0x80)
        }
        let hash = HPACKFieldHash.hash(value, from: nameHash)
        let place = Int(hash >> 32) & (Self.places - 1)
        if let age = memory.age(at: Int(fields[place])), memory[age].value.isExactly(value),
            memory[age].name.isExactly(name)
        {
            guesses[guess] = fields[place]
            return output.write(StaticTable.count + 1 + age, bits: 7, 0x80)
        }
        let namePlace = Int(nameHash >> 32) & (Self.places - 1)
        let age = memory.age(at: Int(names[namePlace])).flatMap { memory[$0].name.isExactly(name) ? $0 : nil }
        if index == 0, let age { index = StaticTable.count + 1 + age }
        if age == nil || missed[place] == UInt16(truncatingIfNeeded: hash), memory.hasRoom(name, value) {
            output.write(index, bits: 6, 0x40)
            let entry = UInt8(memory.insert(name, value, note: 0))
            (fields[place], names[namePlace], guesses[guess]) = (entry, entry, entry)
        } else {
            missed[place] = UInt16(truncatingIfNeeded: hash)
            output.write(index, bits: 4, 0)
        }
        if index == 0 { output.write(name, isCompact: isCompact) }
        output.write(value, isCompact: isCompact)
    }

    /// Returns whether a field must never be indexed. An attacker who can send fields on the same connection and
    /// observe their compressed size could otherwise guess its value (RFC 7541 section 7.1).
    private static func isSecret(_ name: UnsafeRawBufferPointer) -> Bool {
        switch name.count {
        case 6: name.isExactly("cookie")
        case 10: name.isExactly("set-cookie")
        case 13: name.isExactly("authorization")
        case 19: name.isExactly("proxy-authorization")
        default: false
        }
    }

    private func encodeLong(_ field: HTTP2FieldList.Field, to output: inout HPACKBlockWriter) {
        output.write(0, bits: 4, 0)
        output.write(lowercasing: field.name)
        output.write(field.value, isCompact: isCompact)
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
    mutating func write(_ number: Int, bits: UInt8, _ pattern: UInt8) {
        let mask = 1 << Int(bits) - 1
        if number < mask { return put(pattern | UInt8(number)) }
        put(pattern | UInt8(mask))
        var rest = number - mask
        while rest >= 0x80 {
            put(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        put(UInt8(rest))
    }

    mutating func write(_ text: UnsafeRawBufferPointer, isCompact: Bool) {
        if isCompact {
            let count = HuffmanCode.standard.byteCount(text)
            if count < text.count {
                write(count, bits: 7, 0x80)
                end = UnsafeMutableRawPointer(
                    HuffmanCode.standard.encode(text, into: end.assumingMemoryBound(to: UInt8.self)))
                return
            }
        }
        write(text.count, bits: 7, 0)
        guard let source = text.baseAddress else { return }
        end.copyMemory(from: source, byteCount: text.count)
        end += text.count
    }

    mutating func write(lowercasing text: UnsafeRawBufferPointer) {
        write(text.count, bits: 7, 0)
        for byte in text { put(byte.lowercased) }
    }
}
