import Glibc
import Posix

/// Converts instants to wall-clock time, by the difference between the two clocks when it was created.
struct WallClock {
    private let offset: UInt64

    init() {
        var value = timespec()
        clock_gettime(CLOCK_REALTIME, &value)
        let wall = UInt64(truncatingIfNeeded: value.tv_sec) &* 1_000_000_000 &+ UInt64(value.tv_nsec)
        offset = wall &- Instant.now().nanoseconds
    }

    func nanosecondsSince1970(at instant: Instant) -> UInt64 { instant.nanoseconds &+ offset }

    func time(at instant: Instant) -> WallTime {
        WallTime(millisecondsSince1970: Int64(nanosecondsSince1970(at: instant) / 1_000_000))
    }
}
