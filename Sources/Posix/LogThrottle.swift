/// Rate-limits a log message that remote peers can trigger.
package struct LogThrottle: Sendable {
    private static let interval = Nanoseconds.seconds(10)

    private var nextLineAt = Instant.zero
    private var suppressed = 0

    package init() {}

    /// Returns nil if this occurrence must not be logged. Otherwise returns a suffix for the log line, which states how
    /// many occurrences were suppressed since the previous line.
    package mutating func next(at now: Instant) -> String? {
        guard now >= nextLineAt else {
            suppressed += 1
            return nil
        }
        defer { suppressed = 0 }
        nextLineAt = now + Self.interval
        return suppressed == 0 ? "" : "; \(suppressed) similar messages suppressed"
    }
}
