/// Writes messages in the wire format of Protocol Buffers.
struct ProtobufWriter {
    private enum WireType: UInt8 {
        case varint, fixed64, lengthDelimited
        case fixed32 = 5
    }

    var bytes: [UInt8] = []

    mutating func write(_ field: UInt8, varint value: UInt64) {
        writeTag(field, .varint)
        Self.forEachByte(ofVarint: value) { bytes.append($0) }
    }

    mutating func write(_ field: UInt8, fixed64 value: UInt64) {
        writeTag(field, .fixed64)
        withUnsafeBytes(of: value.littleEndian) { bytes.append(contentsOf: $0) }
    }

    mutating func write(_ field: UInt8, fixed32 value: UInt32) {
        writeTag(field, .fixed32)
        withUnsafeBytes(of: value.littleEndian) { bytes.append(contentsOf: $0) }
    }

    mutating func write(_ field: UInt8, bytes value: some Collection<UInt8>) {
        writeTag(field, .lengthDelimited)
        Self.forEachByte(ofVarint: UInt64(value.count)) { bytes.append($0) }
        bytes.append(contentsOf: value)
    }

    /// Writes a string. Invalid UTF-8 is replaced, because decoders reject the whole message for it.
    mutating func write(_ field: UInt8, text: UnsafeRawBufferPointer) {
        if text.allSatisfy({ $0 < 0x80 }) { return write(field, bytes: text) }
        write(field, bytes: String(decoding: text, as: UTF8.self).utf8)
    }

    mutating func message(_ field: UInt8, _ body: (inout ProtobufWriter) -> Void) {
        writeTag(field, .lengthDelimited)
        // Most messages are short enough for a length of one byte.
        let lengthOffset = bytes.count
        bytes.append(0)
        body(&self)
        var offset = lengthOffset
        Self.forEachByte(ofVarint: UInt64(bytes.count - lengthOffset - 1)) { byte in
            if offset == lengthOffset { bytes[offset] = byte } else { bytes.insert(byte, at: offset) }
            offset += 1
        }
    }

    private mutating func writeTag(_ field: UInt8, _ type: WireType) {
        Self.forEachByte(ofVarint: UInt64(field) << 3 | UInt64(type.rawValue)) { bytes.append($0) }
    }

    @inline(__always)
    private static func forEachByte(ofVarint value: UInt64, _ body: (UInt8) -> Void) {
        var rest = value
        while rest >= 0x80 {
            body(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        body(UInt8(rest))
    }
}
