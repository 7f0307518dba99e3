import Glibc
import Posix

/// The first answer of `condition`, asked again and again; nil when the time is over.
package func eventually<Answer>(
    within limit: Nanoseconds = .seconds(60), every pauseMilliseconds: Int32 = 5, _ condition: () -> Answer?
) -> Answer? {
    let deadline = Instant.now() + limit
    while true {
        if let answer = condition() { return answer }
        if Instant.now() > deadline { return nil }
        _ = poll(nil, 0, pauseMilliseconds)
    }
}
