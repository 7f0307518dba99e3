import CLinux
import Glibc

/// Blocks the calling thread for at least `duration`.
public func sleep(for duration: Nanoseconds) {
    let (seconds, nanoseconds) = duration.count.quotientAndRemainder(dividingBy: 1_000_000_000)
    var remaining = timespec(tv_sec: Int(seconds), tv_nsec: Int(nanoseconds))
    while case var requested = remaining, nanosleep(&requested, &remaining) < 0, errno == EINTR {}
}

/// Waits for a condition that no descriptor signals, by checking it at intervals. Returns false on a timeout.
@discardableResult
public func sleep<Failure: Error>(
    until deadline: Instant, checkingEvery interval: Nanoseconds, for condition: () throws(Failure) -> Bool
) throws(Failure) -> Bool {
    while try !condition() {
        if Instant.now() >= deadline { return false }
        sleep(for: interval)
    }
    return true
}
