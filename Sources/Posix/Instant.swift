import CLinux
import Glibc

/// A point in time on CLOCK_BOOTTIME, in nanoseconds since boot.
///
/// Leases are measured on this clock. Unlike CLOCK_MONOTONIC it keeps running while the machine is suspended, so a
/// lease cannot survive the suspension of a virtual machine. Pure cores receive instants as arguments and never read
/// the clock.
package struct Instant: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var nanoseconds: UInt64

    package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    package static let zero = Instant(nanoseconds: 0)
    package static let distantFuture = Instant(nanoseconds: .max)

    package static func now() -> Instant {
        var value = timespec()
        clock_gettime(CLOCK_BOOTTIME, &value)
        return Instant(nanoseconds: UInt64(value.tv_sec) &* 1_000_000_000 &+ UInt64(value.tv_nsec))
    }

    package static func < (left: Instant, right: Instant) -> Bool { left.nanoseconds < right.nanoseconds }

    /// Adds a duration with saturation, so `distantFuture` plus anything is still `distantFuture`.
    package static func + (left: Instant, right: Nanoseconds) -> Instant {
        let (sum, overflow) = left.nanoseconds.addingReportingOverflow(right.count)
        return Instant(nanoseconds: overflow ? .max : sum)
    }

    package static func - (left: Instant, right: Nanoseconds) -> Instant {
        Instant(nanoseconds: left.nanoseconds > right.count ? left.nanoseconds - right.count : 0)
    }

    /// Returns the time from `right` to `left`, or zero if `right` is later.
    package static func - (left: Instant, right: Instant) -> Nanoseconds {
        Nanoseconds(left.nanoseconds > right.nanoseconds ? left.nanoseconds - right.nanoseconds : 0)
    }

    package var description: String { "\(nanoseconds)ns" }
}

/// A non-negative duration in one machine word. The standard library's `Duration` takes two words, and its arithmetic
/// is too slow for the request path.
package struct Nanoseconds: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var count: UInt64

    package init(_ count: UInt64) { self.count = count }

    package static let zero = Nanoseconds(0)
    package static func microseconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000) }
    package static func milliseconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000_000) }
    package static func seconds(_ count: UInt64) -> Nanoseconds { Nanoseconds(count * 1_000_000_000) }

    package var milliseconds: Double { Double(count) / 1e6 }
    package var seconds: Double { Double(count) / 1e9 }

    package static func < (left: Nanoseconds, right: Nanoseconds) -> Bool { left.count < right.count }
    package static func + (left: Nanoseconds, right: Nanoseconds) -> Nanoseconds {
        Nanoseconds(left.count + right.count)
    }
    /// Subtracts a duration, saturating at zero.
    package static func - (left: Nanoseconds, right: Nanoseconds) -> Nanoseconds {
        Nanoseconds(left.count > right.count ? left.count - right.count : 0)
    }
    package static func * (left: Nanoseconds, right: UInt64) -> Nanoseconds { Nanoseconds(left.count * right) }
    package static func / (left: Nanoseconds, right: UInt64) -> Nanoseconds { Nanoseconds(left.count / right) }

    package var description: String {
        count < 1_000_000_000 ? "\(Double(count / 1_000) / 1e3)ms" : "\(Double(count / 1_000_000) / 1e3)s"
    }
}
