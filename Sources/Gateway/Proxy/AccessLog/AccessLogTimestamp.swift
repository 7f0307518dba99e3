import Glibc
import HTTP
import Model
import Posix

/// The preformatted UTC timestamp of an access log line: `22/Nov/2026:13:07:05 +0000`, or
/// `2026-11-22T13:07:05.123Z` in JSON.
struct AccessLogTimestamp {
    private var text = InlineArray<26, UInt8>(repeating: 0)
    private var count = 0
    private let hasMilliseconds: Bool
    /// The instant at which the next second starts.
    private let expiry: Instant
    private var milliseconds: UInt64

    init(at now: Instant, _ format: AccessLogFormat) {
        let (second, fraction) = WallClock().nanosecondsSince1970(at: now).quotientAndRemainder(
            dividingBy: 1_000_000_000)
        hasMilliseconds = format == .json
        milliseconds = fraction / 1_000_000
        expiry = now + Nanoseconds(1_000_000_000 - fraction)
        var seconds = time_t(second)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        let year = Int(parts.tm_year) + 1900
        switch format {
        case .common, .combined, .extended:
            append(Int(parts.tm_mday), digits: 2, then: "/")
            let months: StaticString = "JanFebMarAprMayJunJulAugSepOctNovDec"
            for index in 0..<3 { append(months.utf8Start[Int(parts.tm_mon) * 3 + index]) }
            append(UInt8(ascii: "/"))
            append(year, digits: 4, then: ":")
        case .json:
            append(year, digits: 4, then: "-")
            append(Int(parts.tm_mon) + 1, digits: 2, then: "-")
            append(Int(parts.tm_mday), digits: 2, then: "T")
        }
        append(Int(parts.tm_hour), digits: 2, then: ":")
        append(Int(parts.tm_min), digits: 2, then: ":")
        switch format {
        case .common, .combined, .extended: append(Int(parts.tm_sec), digits: 2, then: " +0000")
        case .json: append(Int(parts.tm_sec), digits: 2, then: ".")
        }
    }

    private mutating func append(_ byte: UInt8) {
        text[count] = byte
        count += 1
    }

    private mutating func append(_ number: Int, digits: Int, then text: StaticString) {
        var divisor = digits == 4 ? 1000 : 10
        while divisor > 0 {
            append(0x30 + UInt8(number / divisor % 10))
            divisor /= 10
        }
        for index in 0..<text.utf8CodeUnitCount { append(text.utf8Start[index]) }
    }

    mutating func advance(to now: Instant, _ format: AccessLogFormat) {
        guard now < expiry else { return self = AccessLogTimestamp(at: now, format) }
        milliseconds = (Nanoseconds.seconds(1) - (expiry - now)).count / 1_000_000
    }

    func write(to output: inout HeadWriter) {
        withUnsafeBytes(of: text) { output.write(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        guard hasMilliseconds else { return }
        output.write(decimal: milliseconds, digits: 3)
        output.write("Z")
    }
}
