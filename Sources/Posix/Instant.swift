import CLinux
import Glibc

/// A point in time on CLOCK_BOOTTIME, in nanoseconds since boot.
///
/// Leader leases are measured on this clock. Unlike CLOCK_MONOTONIC it keeps running while the machine is suspended, so
/// a lease cannot survive the suspension of a virtual machine. Deterministic state machines, such as the Raft core,
/// receive instants as arguments and never read the clock.
public struct Instant: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var nanoseconds: UInt64

    public init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    public static let zero = Instant(nanoseconds: 0)
    public static let distantFuture = Instant(nanoseconds: .max)

    public static func now() -> Instant {
        var value = timespec()
        clock_gettime(CLOCK_BOOTTIME, &value)
        return Instant(nanoseconds: UInt64(value.tv_sec) &* 1_000_000_000 &+ UInt64(value.tv_nsec))
    }

    public static func < (left: Instant, right: Instant) -> Bool { left.nanoseconds < right.nanoseconds }

    /// Adds a duration with saturation, so `distantFuture` plus anything is still `distantFuture`.
    public static func + (left: Instant, right: Nanoseconds) -> Instant {
        let (sum, overflow) = left.nanoseconds.addingReportingOverflow(right.count)
        return Instant(nanoseconds: overflow ? .max : sum)
    }

    public static func - (left: Instant, right: Nanoseconds) -> Instant {
        Instant(nanoseconds: left.nanoseconds > right.count ? left.nanoseconds - right.count : 0)
    }

    /// Returns the time from `right` to `left`, or zero if `right` is later.
    public static func - (left: Instant, right: Instant) -> Nanoseconds {
        Nanoseconds(left.nanoseconds > right.nanoseconds ? left.nanoseconds - right.nanoseconds : 0)
    }

    public var description: String { "\(nanoseconds)ns" }
}

/// A non-negative duration in one machine word. The standard library's `Duration` takes two words, and its arithmetic
/// is too slow for the request path.
public struct Nanoseconds: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var count: UInt64

    public init(_ count: UInt64) { self.count = count }

    public static let zero = Nanoseconds(0)
    public static func microseconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000) }
    public static func milliseconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000_000) }
    public static func seconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000_000_000) }

    public var milliseconds: Double { Double(count) / 1e6 }
    public var seconds: Double { Double(count) / 1e9 }

    public static func < (left: Nanoseconds, right: Nanoseconds) -> Bool { left.count < right.count }
    public static func + (left: Nanoseconds, right: Nanoseconds) -> Nanoseconds {
        Nanoseconds(left.count + right.count)
    }
    /// Subtracts a duration, saturating at zero.
    public static func - (left: Nanoseconds, right: Nanoseconds) -> Nanoseconds {
        Nanoseconds(left.count > right.count ? left.count - right.count : 0)
    }
    public static func * (left: Nanoseconds, right: UInt64) -> Nanoseconds { Nanoseconds(left.count * right) }
    public static func / (left: Nanoseconds, right: UInt64) -> Nanoseconds { Nanoseconds(left.count / right) }

    public var description: String {
        count < 1_000_000_000 ? "\(Double(count / 1_000) / 1e3)ms" : "\(Double(count / 1_000_000) / 1e3)s"
    }
}
