import HTTP
import Model
import Posix

/// Escapes client-supplied bytes for the access log, so that they cannot end a line or a quoted string, or inject
/// terminal control sequences.
enum AccessLogEscaper {
    private static let ellipsis: StaticString = "..."

    /// Writes `bytes` to `target` in escaped form. Text that does not fit is replaced by an ellipsis.
    ///
    /// - Returns: The number of bytes written.
    static func write(
        _ bytes: UnsafeRawBufferPointer, as format: AccessLogFormat, into target: UnsafeMutableRawBufferPointer
    ) -> Int {
        let capacity = target.count - ellipsis.utf8CodeUnitCount
        let head = UnsafeRawBufferPointer(start: bytes.baseAddress, count: min(bytes.count, max(capacity, 0)))
        var end = ByteScanner.quotableEnd(head.bytes)
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[..<end]))
        for byte in bytes[end...] {
            guard end < capacity else { return truncate(target, end) }
            if isPlain(byte) {
                target[end] = byte
                end += 1
                continue
            }
            let count = escape(byte, format, into: target, at: end, capacity)
            if count == 0 { return truncate(target, end) }
            end += count
        }
        return end
    }

    /// Returns true if the byte needs no escaping: visible ASCII or a space, but not a double quote or a backslash.
    @inline(__always)
    private static func isPlain(_ byte: UInt8) -> Bool {
        byte &- 0x20 < 0x5f && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
    }

    /// Writes a byte as `\xHH`, as web servers do, or as `\u00HH` in JSON. JSON treats the bytes as Latin-1 because
    /// they may not be valid UTF-8.
    private static func escape(
        _ byte: UInt8, _ format: AccessLogFormat, into target: UnsafeMutableRawBufferPointer, at start: Int,
        _ capacity: Int
    ) -> Int {
        let prefix: StaticString
        switch format {
        case .common, .combined, .extended: prefix = "\\x"
        case .json: prefix = "\\u00"
        }
        let count = prefix.utf8CodeUnitCount + 2
        guard start + count <= capacity else { return 0 }
        for index in 0..<prefix.utf8CodeUnitCount { target[start + index] = prefix.utf8Start[index] }
        target[start + count - 2] = digit(byte >> 4)
        target[start + count - 1] = digit(byte & 15)
        return count
    }

    private static func digit(_ value: UInt8) -> UInt8 { value < 10 ? 0x30 + value : 0x61 + value - 10 }

    private static func truncate(_ target: UnsafeMutableRawBufferPointer, _ end: Int) -> Int {
        for index in 0..<ellipsis.utf8CodeUnitCount { target[end + index] = ellipsis.utf8Start[index] }
        return end + ellipsis.utf8CodeUnitCount
    }
}
