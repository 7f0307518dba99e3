import Posix

/// Lets any thread end the blocking requests of another one. They then fail as if they had timed out.
public final class HTTPClientCancellation: Sendable {
    private let event: WakeEvent

    public init() throws(SystemError) { event = try WakeEvent() }

    public func cancel() { event.signal() }

    /// Blocks until `deadline`. Returns false, without waiting any longer, once `cancel` has been called.
    public func sleep(until deadline: Instant) -> Bool {
        Poll.wait(for: descriptor, until: deadline).isEmpty
    }

    var descriptor: Int32 { event.raw }
}
