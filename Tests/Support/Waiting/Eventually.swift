import Glibc
import Posix

/// Polls `condition` and returns its first non-nil result, or nil on timeout.
///
/// A slow condition is polled less often, because it takes CPU time from the work that it waits for.
package func eventually<Value>(
    within timeout: Nanoseconds = .seconds(60), every intervalMilliseconds: Int32 = 5, _ condition: () throws -> Value?
) rethrows -> Value? {
    let deadline = Instant.now() + timeout
    while true {
        let start = Instant.now()
        if let value = try condition() { return value }
        let now = Instant.now()
        if now > deadline { return nil }
        _ = poll(nil, 0, max(intervalMilliseconds, Int32(min(2 * (now - start).milliseconds, 100))))
    }
}

/// Returns whether `condition` becomes true within 20 seconds.
package func becomesTrue(every intervalMilliseconds: Int32 = 1, _ condition: () throws -> Bool) rethrows -> Bool {
    try eventually(within: .seconds(20), every: intervalMilliseconds) { try condition() ? true : nil } ?? false
}
