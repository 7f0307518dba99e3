/// Decodes the output of `BinaryWriter`. Malformed input throws a `BinaryDecodingError` and never causes a trap or a
/// huge allocation.
public struct BinaryReader {
    @usableFromInline let bytes: [UInt8]
    /// The position of the next read, counted from the start of the array.
    public internal(set) var offset: Int
    private let end: Int
    /// The feature level (the cluster-wide version of the binary formats) that the input was written at, as far as its
    /// format version reveals it.
    public var level = FeatureLevel.released

    /// Creates a reader for `range` of `bytes`, or for all of them if `range` is nil.
    public init(_ bytes: [UInt8], in range: Range<Int>? = nil) {
        self.bytes = bytes
        offset = range?.lowerBound ?? 0
        end = range?.upperBound ?? bytes.count
        precondition(offset >= 0 && end <= bytes.count, "range out of bounds")
    }

    public var remaining: Int { end - offset }
    public var isAtEnd: Bool { remaining == 0 }

    /// Consumes `count` bytes and returns the offset of the first one.
    @usableFromInline
    mutating func advance(_ count: Int) throws(BinaryDecodingError) -> Int {
        guard count <= remaining else { throw .truncated(offset: end) }
        defer { offset += count }
        return offset
    }

    @inlinable
    public mutating func read<Number: FixedWidthInteger>(
        _: Number.Type = Number.self
    ) throws(BinaryDecodingError) -> Number {
        let start = try advance(MemoryLayout<Number>.size)
        return bytes.withUnsafeBytes {
            Number(littleEndian: $0.loadUnaligned(fromByteOffset: start, as: Number.self))
        }
    }

    /// Reads a 64-bit number that must not exceed `limit`. Errors refer to it as `label`.
    public mutating func read(upTo limit: UInt64, _ label: String) throws(BinaryDecodingError) -> UInt64 {
        let start = offset
        let value = try read(UInt64.self)
        guard value <= limit else { throw .unexpected(at: start, expected: "\(label) up to \(limit)") }
        return value
    }

    public mutating func readBool(_ label: String) throws(BinaryDecodingError) -> Bool {
        let value = try read(UInt8.self)
        guard value <= 1 else { throw .invalid(label: label, offset: offset - 1) }
        return value == 1
    }

    @inlinable
    public mutating func read<Value: BinaryCodable>(_: Value.Type = Value.self) throws(BinaryDecodingError) -> Value {
        try Value(from: &self)
    }

    /// Reads a length-prefixed UTF-8 string of at most `limit` bytes. Errors refer to it as `label`.
    public mutating func readString(_ label: String, limit: Int) throws(BinaryDecodingError) -> String {
        let count = try readCount(label, limit: limit, BinaryDecodingError.tooLong)
        let start = offset
        guard let text = String(validating: bytes[start..<start + count], as: UTF8.self) else {
            throw .invalid(label: label, offset: start)
        }
        offset += count
        return text
    }

    /// Reads a length-prefixed array of at most `limit` bytes. Errors refer to it as `label`.
    public mutating func readBytes(_ label: String, limit: Int) throws(BinaryDecodingError) -> [UInt8] {
        try readRaw(try readCount(label, limit: limit, BinaryDecodingError.tooLong))
    }

    public mutating func readRaw(_ count: Int) throws(BinaryDecodingError) -> [UInt8] {
        let start = try advance(count)
        return Array(bytes[start..<start + count])
    }

    /// Reads a count-prefixed list of at most `limit` elements.
    @inlinable
    public mutating func readList<Element>(
        _ label: String, limit: Int, _ element: (inout BinaryReader) throws(BinaryDecodingError) -> Element
    ) throws(BinaryDecodingError) -> [Element] {
        let count = try readCount(label, limit: limit, BinaryDecodingError.tooMany)
        var list: [Element] = []
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }

    @inlinable
    public mutating func readList<Element: BinaryCodable>(
        of _: Element.Type = Element.self, _ label: String, limit: Int
    ) throws(BinaryDecodingError) -> [Element] {
        try readList(label, limit: limit, Element.init(from:))
    }

    @inlinable
    public mutating func readOptional<Value: BinaryCodable>(
        of _: Value.Type = Value.self, _ label: String
    ) throws(BinaryDecodingError) -> Value? {
        try readBool(label) ? try read(Value.self) : nil
    }

    public mutating func readEnum<Value: RawRepresentable<String>>(
        of _: Value.Type = Value.self, _ label: String
    ) throws(BinaryDecodingError) -> Value {
        let start = offset
        guard let value = Value(rawValue: try readString(label, limit: 64)) else {
            throw .invalid(label: label, offset: start)
        }
        return value
    }

    public mutating func expectVersion(_ version: UInt8) throws(BinaryDecodingError) {
        let found = try read(UInt8.self)
        guard found == version else { throw .unknownVersion(found) }
    }

    public func finish() throws(BinaryDecodingError) {
        guard isAtEnd else { throw .trailingBytes(offset: offset) }
    }

    /// Reads a length prefix and checks it against both `limit` and the remaining input, since every element takes at
    /// least one byte.
    @usableFromInline
    mutating func readCount(
        _ label: String, limit: Int, _ makeError: (String, Int, Int) -> BinaryDecodingError
    ) throws(BinaryDecodingError) -> Int {
        let start = offset
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw makeError(label, limit, start) }
        guard count <= remaining else { throw .truncated(offset: end) }
        return count
    }
}
