import Posix

/// Rate-limits a log message that remote peers can trigger.
struct LogThrottle {
    private static let pause = Nanoseconds.seconds(10)

    private var nextLine = Instant.zero
    private var untold = 0

    /// Returns nil if this occurrence must not be logged. Otherwise returns a suffix for the log line, which states how
    /// many occurrences were suppressed since the previous line.
    mutating func next(at now: Instant) -> String? {
        guard now >= nextLine else {
            untold += 1
            return nil
        }
        defer { untold = 0 }
        nextLine = now + Self.pause
        return untold == 0 ? "" : "; \(untold) similar messages suppressed"
    }
}
