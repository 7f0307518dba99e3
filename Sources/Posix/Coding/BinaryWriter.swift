/// Builds a binary encoding. Integers are little-endian, and strings and lists have a 32-bit length prefix.
public struct BinaryWriter {
    @usableFromInline var content: [UInt8] = []
    /// The feature level (the cluster-wide version of the binary formats) to write at. Fields that were added in later
    /// levels are omitted, so that every member can read the output.
    public var level = FeatureLevel.released

    public init(reserving capacity: Int = 0) { content.reserveCapacity(capacity) }

    public var bytes: [UInt8] { content }
    public var count: Int { content.count }

    @inlinable
    public mutating func write<Number: FixedWidthInteger>(_ number: Number) {
        withUnsafeBytes(of: number.littleEndian) { content.append(contentsOf: $0) }
    }

    public mutating func write(_ flag: Bool) { content.append(flag ? 1 : 0) }

    public mutating func write(_ text: String) { write(bytes: text.utf8) }

    /// Writes the byte count as 32 bits, followed by the bytes.
    @inlinable
    public mutating func write(bytes: some Collection<UInt8>) {
        write(UInt32(bytes.count))
        content.append(contentsOf: bytes)
    }

    @inlinable
    public mutating func write(raw bytes: some Collection<UInt8>) { content.append(contentsOf: bytes) }

    @inlinable
    public mutating func write(_ value: some BinaryCodable) { value.write(to: &self) }

    @inlinable
    public mutating func write<Element>(
        list: some Collection<Element>, _ element: (inout BinaryWriter, Element) -> Void
    ) {
        write(UInt32(list.count))
        for value in list { element(&self, value) }
    }

    @inlinable
    public mutating func write(list: some Collection<some BinaryCodable>) {
        write(list: list) { writer, value in value.write(to: &writer) }
    }

    @inlinable
    public mutating func write(optional value: (some BinaryCodable)?) {
        write(UInt8(value == nil ? 0 : 1))
        if let value { write(value) }
    }

    /// Overwrites four bytes that were already written, to fill in a length or checksum that is only known at the end.
    public mutating func patch(_ value: UInt32, at offset: Int) {
        withUnsafeBytes(of: value.littleEndian) { source in
            for (index, byte) in source.enumerated() { content[offset + index] = byte }
        }
    }
}
