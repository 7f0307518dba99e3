import CLinux
import Glibc

/// Wall-clock time, for display and timestamps only. Decisions must not depend on it.
public struct WallTime: Comparable, Sendable, CustomStringConvertible {
    public var millisecondsSince1970: Int64

    public init(millisecondsSince1970: Int64) { self.millisecondsSince1970 = millisecondsSince1970 }

    public init(secondsSince1970: Int) { millisecondsSince1970 = Int64(secondsSince1970) * 1000 }

    public var secondsSince1970: Int64 { millisecondsSince1970 / 1000 }

    public static func now() -> WallTime {
        var value = timespec()
        clock_gettime(CLOCK_REALTIME, &value)
        return WallTime(millisecondsSince1970: Int64(value.tv_sec) * 1000 + Int64(value.tv_nsec) / 1_000_000)
    }

    public static func < (left: WallTime, right: WallTime) -> Bool {
        left.millisecondsSince1970 < right.millisecondsSince1970
    }

    /// The time in RFC 3339 format, in UTC with milliseconds: `2026-11-22T13:07:05.123Z`.
    public var description: String {
        let parts = parts
        let clock = [parts.tm_hour, parts.tm_min, parts.tm_sec].map { String($0, digits: 2) }.joined(separator: ":")
        return "\(day)T\(clock).\(String(millisecondsSince1970 % 1000, digits: 3))Z"
    }

    /// The date in UTC: `2026-11-22`.
    public var day: String {
        let parts = parts
        let (year, month) = (String(parts.tm_year + 1900, digits: 4), String(parts.tm_mon + 1, digits: 2))
        return "\(year)-\(month)-\(String(parts.tm_mday, digits: 2))"
    }

    private var parts: tm {
        var (seconds, parts) = (time_t(millisecondsSince1970 / 1000), tm())
        gmtime_r(&seconds, &parts)
        return parts
    }
}

extension WallTime {
    public static func + (time: WallTime, span: Nanoseconds) -> WallTime {
        WallTime(millisecondsSince1970: time.millisecondsSince1970 &+ Int64(span.count / 1_000_000))
    }
}
