import Glibc
import Posix

/// Lets any thread end the blocking requests of another one. They then fail as if they had timed out.
public final class HTTPClientCancellation: Sendable {
    private let event: WakeEvent

    public init() throws(SystemError) { event = try WakeEvent() }

    public func cancel() { event.signal() }

    /// Blocks until `deadline`. Returns false, without waiting any longer, once `cancel` has been called.
    public func sleep(until deadline: Instant) -> Bool {
        var entry = pollEntry
        return retryingOnInterrupt { poll(&entry, 1, pollTimeout(until: deadline)) } <= 0
    }

    var pollEntry: pollfd { pollfd(fd: event.raw, events: Int16(POLLIN), revents: 0) }
}

func pollTimeout(until deadline: Instant) -> Int32 {
    Int32(clamping: ((deadline - Instant.now()).count + 999_999) / 1_000_000)
}
