/// Decodes HPACK header blocks (RFC 7541).
public struct HPACKDecoder {
    /// The limit for the encoded length of a field name or value, unless heads may be larger.
    public static let standardStringLimit = 64 << 10
    /// The size of the decoder's scratch buffer. It holds a Huffman-decoded name and value, plus a copy of a name whose
    /// table entry may be evicted by the new field.
    public static let scratchCapacity = 2 * HeadLimits.maximumBytes * 8 / 5 + DynamicTable.defaultMaxSize

    private let maxStringLength: Int

    private var table = DynamicTable()
    /// True while a dynamic table size update is allowed, which is only before the first field of a block.
    private var allowsSizeUpdate = true

    public init(maxStringLength: Int = standardStringLimit) {
        self.maxStringLength = min(maxStringLength, HeadLimits.maximumBytes)
    }

    public func deallocate() { table.deallocate() }

    public mutating func startBlock() { allowsSizeUpdate = true }

    /// Decodes the next field of `block`, or returns nil if the remaining bytes are not a complete field. The field's
    /// name and value stay valid until the next call.
    @inline(__always)
    public mutating func next(
        _ block: UnsafeRawBufferPointer, at position: inout Int, _ scratch: UnsafeMutableRawPointer
    ) throws(HTTP2ErrorCode) -> HTTP2Field? {
        var reader = HPACKBlockReader(block, position, scratch)
        while let first = reader.first {
            if first & 0x80 != 0 {
                guard let index = try reader.readInteger(prefixBits: 7) else { return nil }
                (allowsSizeUpdate, position) = (false, reader.position)
                return try field(index)
            }
            if first & 0xe0 != 0x20 {
                guard let field = try readLiteral(&reader, addsToTable: first & 0x40 != 0) else { return nil }
                (allowsSizeUpdate, position) = (false, reader.position)
                return field
            }
            guard let newSize = try reader.readInteger(prefixBits: 5) else { return nil }
            guard allowsSizeUpdate, newSize <= DynamicTable.defaultMaxSize else { throw .compressionError }
            table.setMaxSize(newSize)
            position = reader.position
        }
        return nil
    }

    @inline(__always)
    private func field(_ index: Int) throws(HTTP2ErrorCode) -> HTTP2Field {
        if index <= StaticTable.count {
            guard index > 0 else { throw .compressionError }
            return StaticTable.shared[index]
        }
        guard index - StaticTable.count <= table.count else { throw .compressionError }
        let (name, value, tag) = table[index - StaticTable.count - 1]
        return HTTP2Field(
            name: name, value: value, role: HTTP2Field.FieldRole(rawValue: UInt8(truncatingIfNeeded: tag)) ?? .regular,
            isValid: tag >> 8 == 0)
    }

    private mutating func readLiteral(
        _ reader: inout HPACKBlockReader, addsToTable: Bool
    ) throws(HTTP2ErrorCode) -> HTTP2Field? {
        guard let index = try reader.readInteger(prefixBits: addsToTable ? 6 : 4) else { return nil }
        var field: HTTP2Field
        if index > 0 {
            field = try self.field(index)
            // This field reuses only the name of an HPACK table entry. An invalid value in that entry must not
            // invalidate later messages, which may belong to other users.
            if !field.isValid { field.isValid = HTTP2Field.isValidName(field.name) }
            // Copy the name, because inserting the new field may evict the entry that holds it.
            if index > StaticTable.count, addsToTable { field.name = reader.copyToScratch(field.name) }
        } else {
            guard let name = try reader.readString(maxStringLength) else { return nil }
            field = HTTP2Field(
                name: name, value: .empty, role: HTTP2Field.FieldRole(name), isValid: HTTP2Field.isValidName(name))
        }
        guard let value = try reader.readString(maxStringLength) else { return nil }
        field.value = value
        field.isValid = field.isValid && HTTP2Field.isValidValue(value)
        if addsToTable {
            table.insert(field.name, value, tag: UInt16(field.role.rawValue) | (field.isValid ? 0 : 1 << 8))
        }
        return field
    }
}

/// Reads the integers and string literals of a header block (RFC 7541 section 5). Its methods return nil if they need
/// more bytes.
private struct HPACKBlockReader {
    private static let maxInteger = 1 << 20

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
    mutating func readInteger(prefixBits: UInt8) throws(HTTP2ErrorCode) -> Int? {
        guard let first else { return nil }
        let mask = 1 << Int(prefixBits) - 1
        let value = Int(first) & mask
        if value < mask {
            position += 1
            return value
        }
        return try readMultibyteInteger(from: mask)
    }

    private mutating func readMultibyteInteger(from start: Int) throws(HTTP2ErrorCode) -> Int? {
        var (value, shift, next) = (start, 0, position + 1)
        while next < block.count {
            value += Int(block[next] & 0x7f) << shift
            guard value <= Self.maxInteger, shift <= 21 else { throw .compressionError }
            if block[next] & 0x80 == 0 {
                position = next + 1
                return value
            }
            shift += 7
            next += 1
        }
        return nil
    }

    mutating func readString(_ maxLength: Int) throws(HTTP2ErrorCode) -> UnsafeRawBufferPointer? {
        guard let first, let count = try readInteger(prefixBits: 7) else { return nil }
        guard count <= maxLength else { throw .compressionError }
        guard position + count <= block.count else { return nil }
        let text = UnsafeRawBufferPointer(rebasing: block[position..<position + count])
        position += count
        if first & 0x80 == 0 { return text }
        let target = scratch.assumingMemoryBound(to: UInt8.self)
        guard let length = HuffmanCode.shared.decode(text, into: target) else { throw .compressionError }
        scratch += length
        return UnsafeRawBufferPointer(start: target, count: length)
    }

    /// Copies a string into the scratch buffer, where changes to the dynamic table cannot affect it.
    mutating func copyToScratch(_ text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let source = text.baseAddress else { return text }
        scratch.copyMemory(from: source, byteCount: text.count)
        defer { scratch += text.count }
        return UnsafeRawBufferPointer(start: scratch, count: text.count)
    }
}
