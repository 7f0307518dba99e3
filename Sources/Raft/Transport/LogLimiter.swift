import Posix

/// Limits warnings to one per subject and interval, so that a peer that retries forever cannot flood the log.
struct LogLimiter {
    private static let interval = Nanoseconds.seconds(10)
    private static let maxSubjects = 256
    private var lastLogged: [String: Instant] = [:]

    mutating func warn(_ subject: String, at now: Instant, _ message: @autoclosure () -> String) {
        if let previous = lastLogged[subject], now < previous + Self.interval { return }
        if lastLogged.count >= Self.maxSubjects { lastLogged = lastLogged.filter { now < $0.value + Self.interval } }
        if lastLogged.count >= Self.maxSubjects { return }
        lastLogged[subject] = now
        Log.warning(message())
    }
}
