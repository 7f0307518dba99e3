/// Decodes HPACK header blocks (RFC 7541).
package struct HPACKDecoder {
    /// The limit for the encoded length of a field name or value.
    private static let longestText = 64 << 10
    /// The size of the decoder's scratch buffer. It holds a Huffman-decoded name and value, plus a copy of a name whose
    /// table entry may be evicted by the new field.
    package static let scratchCapacity = 2 * longestText * 8 / 5 + DynamicTable.standardLimit

    private var memory = DynamicTable()
    /// True while a dynamic table size update is allowed, which is only before the first field of a block.
    private var mayResize = true

    package init() {}

    package func deallocate() { memory.deallocate() }

    package mutating func begin() { mayResize = true }

    /// Decodes the next field of `block`, or returns nil if the remaining bytes are not a complete field. The field's
    /// name and value stay valid until the next call.
    @inline(__always)
    package mutating func next(
        _ block: UnsafeRawBufferPointer, at position: inout Int, _ scratch: UnsafeMutableRawPointer
    ) throws(HTTP2ErrorCode) -> HTTP2Field? {
        var reader = HPACKBlockReader(block, position, scratch)
        while let first = reader.first {
            if first & 0x80 != 0 {
                guard let index = try reader.number(bits: 7) else { return nil }
                (mayResize, position) = (false, reader.position)
                return try field(index)
            }
            if first & 0xe0 != 0x20 {
                guard let field = try literal(&reader, isRemembered: first & 0x40 != 0) else { return nil }
                (mayResize, position) = (false, reader.position)
                return field
            }
            guard let limit = try reader.number(bits: 5) else { return nil }
            guard mayResize, limit <= DynamicTable.standardLimit else { throw .compressionError }
            memory.setLimit(limit)
            position = reader.position
        }
        return nil
    }

    @inline(__always)
    private func field(_ index: Int) throws(HTTP2ErrorCode) -> HTTP2Field {
        if index <= StaticTable.count {
            guard index > 0 else { throw .compressionError }
            return StaticTable.standard[index]
        }
        guard index - StaticTable.count <= memory.count else { throw .compressionError }
        let (name, value, note) = memory[index - StaticTable.count - 1]
        return HTTP2Field(
            name: name, value: value, role: HTTP2Field.FieldRole(rawValue: UInt8(truncatingIfNeeded: note)) ?? .ordinary,
            isSound: note >> 8 == 0)
    }

    private mutating func literal(
        _ reader: inout HPACKBlockReader, isRemembered: Bool
    ) throws(HTTP2ErrorCode) -> HTTP2Field? {
        guard let index = try reader.number(bits: isRemembered ? 6 : 4) else { return nil }
        var field: HTTP2Field
        if index > 0 {
            field = try self.field(index)
            // Only the name is reused from the table entry. The entry's invalid value must not taint later messages,
            // which may belong to other users.
            if !field.isSound { field.isSound = HTTP2Field.isName(field.name) }
            // Copy the name, because inserting the new field may evict the entry that holds it.
            if index > StaticTable.count, isRemembered { field.name = reader.keep(field.name) }
        } else {
            guard let name = try reader.text(Self.longestText) else { return nil }
            field = HTTP2Field(
                name: name, value: .empty, role: HTTP2Field.FieldRole(name), isSound: HTTP2Field.isName(name))
        }
        guard let value = try reader.text(Self.longestText) else { return nil }
        field.value = value
        field.isSound = field.isSound && HTTP2Field.isValue(value)
        if isRemembered {
            memory.insert(field.name, value, note: UInt16(field.role.rawValue) | (field.isSound ? 0 : 1 << 8))
        }
        return field
    }
}

/// Reads the integers and string literals of a header block (RFC 7541 section 5). Its methods return nil if they need
/// more bytes.
private struct HPACKBlockReader {
    private static let greatestNumber = 1 << 20

    private let block: UnsafeRawBufferPointer
    private(set) var position: Int
    private var scratch: UnsafeMutableRawPointer

    init(_ block: UnsafeRawBufferPointer, _ position: Int, _ scratch: UnsafeMutableRawPointer) {
        self.block = block
        self.position = position
        self.scratch = scratch
    }

    @inline(__always)
    var first: UInt8? { position < block.count ? block[position] : nil }

    /// Reads an HPACK integer that starts in the low `prefixBits` bits of the next byte.
    @inline(__always)
    mutating func number(bits: UInt8) throws(HTTP2ErrorCode) -> Int? {
        guard let first else { return nil }
        let mask = 1 << Int(bits) - 1
        let value = Int(first) & mask
        if value < mask {
            position += 1
            return value
        }
        return try longNumber(from: mask)
    }

    private mutating func longNumber(from start: Int) throws(HTTP2ErrorCode) -> Int? {
        var (value, shift, next) = (start, 0, position + 1)
        while next < block.count {
            value += Int(block[next] & 0x7f) << shift
            guard value <= Self.greatestNumber, shift <= 21 else { throw .compressionError }
            if block[next] & 0x80 == 0 {
                position = next + 1
                return value
            }
            shift += 7
            next += 1
        }
        return nil
    }

    mutating func text(_ longest: Int) throws(HTTP2ErrorCode) -> UnsafeRawBufferPointer? {
        guard let first, let count = try number(bits: 7) else { return nil }
        guard count <= longest else { throw .compressionError }
        guard position + count <= block.count else { return nil }
        let text = UnsafeRawBufferPointer(rebasing: block[position..<position + count])
        position += count
        if first & 0x80 == 0 { return text }
        let target = scratch.assumingMemoryBound(to: UInt8.self)
        guard let length = HuffmanCode.standard.decode(text, into: target) else { throw .compressionError }
        scratch += length
        return UnsafeRawBufferPointer(start: target, count: length)
    }

    /// Copies a string into the scratch buffer, where changes to the dynamic table cannot affect it.
    mutating func keep(_ text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let source = text.baseAddress else { return text }
        scratch.copyMemory(from: source, byteCount: text.count)
        defer { scratch += text.count }
        return UnsafeRawBufferPointer(start: scratch, count: text.count)
    }
}
