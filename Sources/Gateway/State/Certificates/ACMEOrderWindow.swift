import Posix

/// Counts the ACME orders of the last hour, by the minute.
package struct ACMEOrderWindow: Equatable, Sendable {
    /// The current minute is incomplete, so it takes one more to cover a whole hour.
    private static let minutes: Int64 = 61

    /// The number of orders that were ever counted.
    package private(set) var total: UInt64 = 0
    private var counts: [Int64: UInt32] = [:]

    package init() {}

    /// Minutes in the future do not count, so that a clock that was ahead does not stop all orders.
    package func count(atMinute now: Int64) -> Int {
        counts.reduce(0) { $0 + (Self.isRecent($1.key, at: now) ? Int($1.value) : 0) }
    }

    package mutating func add(_ count: UInt64 = 1, atMinute now: Int64) {
        total &+= count
        counts = counts.filter { Self.isRecent($0.key, at: now) }
        counts[now] = UInt32(clamping: UInt64(counts[now] ?? 0) + UInt64(UInt32(clamping: count)))
    }

    /// Tolerates that the previous leader's clock was a little ahead.
    private static let skewMinutes: Int64 = 5

    private static func isRecent(_ minute: Int64, at now: Int64) -> Bool {
        minute > now - minutes && minute <= now + skewMinutes
    }
}

extension ACMEOrderWindow: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        total = try reader.read()
        let list = try reader.readList("minutes", limit: Int(Self.minutes + Self.skewMinutes)) {
            reader throws(BinaryDecodingError) in (try reader.read(Int64.self), try reader.read(UInt32.self))
        }
        counts = Dictionary(list) { first, _ in first }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(total)
        writer.write(list: counts.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
    }
}

extension WallTime {

    package var minutesSince1970: Int64 { millisecondsSince1970 / 60_000 }
}
