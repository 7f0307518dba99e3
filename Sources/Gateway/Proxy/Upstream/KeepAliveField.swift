import HTTP
import Posix

/// Parses a backend's Keep-Alive header field, such as `Keep-Alive: timeout=5, max=100`.
enum KeepAliveField {
    /// Returns how long the connection may stay idle, or nil if the backend announces no timeout. A request that races
    /// with the backend's close may be lost, so the announced time is reduced by one second, or by half if that is
    /// less.
    static func idleTimeout(
        _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, count: Int
    ) -> Nanoseconds? {
        for index in 0..<count where fields[index].known == .keepAlive {
            if let seconds = timeoutSeconds(source.bytes, fields[index].value) {
                let announced = Nanoseconds.seconds(seconds)
                return announced - min(.seconds(1), announced / 2)
            }
        }
        return nil
    }

    private static func timeoutSeconds(_ bytes: RawSpan, _ value: HeadByteRange) -> UInt64? {
        var position = value.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: value.end) {
            let name = HeadByteRange(
                from: element.start, to: min(ByteScanner.tokenEnd(bytes, from: element.start), element.end))
            guard ByteScanner.matches(bytes, name, "timeout"), name.end < element.end else { continue }
            var seconds: UInt64 = 0
            for index in (name.end + 1)..<element.end {
                let digit = ByteScanner.byte(bytes, index) &- 0x30
                guard digit < 10 else { return nil }
                seconds = min(seconds * 10 + UInt64(digit), 1_000_000)
            }
            return name.end + 1 < element.end ? seconds : nil
        }
        return nil
    }
}
