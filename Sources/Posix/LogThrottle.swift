/// Rate-limits a log message that remote peers can trigger.
public struct LogThrottle: Sendable {
    private static let interval = Nanoseconds.seconds(10)

    private var nextLineAt = Instant.zero
    private var suppressed = 0

    public init() {}

    /// Returns nil if this occurrence must not be logged. Otherwise returns a suffix for the log line, which states how
    /// many occurrences were suppressed since the previous line.
    public mutating func next(at now: Instant) -> String? {
        guard now >= nextLineAt else {
            suppressed += 1
            return nil
        }
        defer { suppressed = 0 }
        nextLineAt = now + Self.interval
        return suppressed == 0 ? "" : "; \(suppressed) similar messages suppressed"
    }

    fileprivate func isSuppressing(at now: Instant) -> Bool { now < nextLineAt }
}

extension [String: LogThrottle] {
    private static let maxSubjects = 256

    /// Throttles each subject separately; see `LogThrottle.next(at:)`. To bound memory and log volume, a new subject
    /// is not logged while `maxSubjects` others are being suppressed.
    public mutating func next(for subject: String, at now: Instant) -> String? {
        if self[subject] == nil, count >= Self.maxSubjects {
            self = filter { $0.value.isSuppressing(at: now) }
            if count >= Self.maxSubjects { return nil }
        }
        return self[subject, default: LogThrottle()].next(at: now)
    }
}
