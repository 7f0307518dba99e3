import Glibc

/// Blocking waits for a few descriptors, with poll(2). An event loop with many descriptors uses `Poller`.
///
/// A wait is resumed after a signal. A deadline in the past, such as `.zero`, only checks. Negative descriptors are
/// ignored.
public enum Poll {
    /// poll(2) does not count the time for which the machine is suspended, so a long wait rereads the clock.
    private static let maxTimeout = Nanoseconds.seconds(60)

    /// Returns the descriptor's events, which are empty on a timeout. They can include `.error` and `.hangUp`.
    @discardableResult
    public static func wait(
        for descriptor: Int32, _ interest: EpollEvents = .read, until deadline: Instant = .distantFuture
    ) -> EpollEvents {
        var entry = pollfd(descriptor, interest)
        wait(&entry, count: 1, until: deadline)
        return entry.readiness
    }

    /// Waits until any descriptor is ready, and returns the events of each, in the same order.
    @discardableResult
    public static func wait(
        for interests: [(descriptor: Int32, events: EpollEvents)], until deadline: Instant = .distantFuture
    ) -> [EpollEvents] {
        var entries = interests.map { pollfd($0.descriptor, $0.events) }
        wait(&entries, count: interests.count, until: deadline)
        return entries.map(\.readiness)
    }

    @discardableResult
    public static func wait(forInput descriptors: [Int32], until deadline: Instant = .distantFuture) -> [EpollEvents] {
        wait(for: descriptors.map { ($0, .read) }, until: deadline)
    }

    private static func wait(_ entries: UnsafeMutablePointer<pollfd>, count: Int, until deadline: Instant) {
        while true {
            let remaining = min(deadline - .now(), maxTimeout)
            let timeout = deadline == .distantFuture ? -1 : Int32(remaining.milliseconds.rounded(.up))
            let ready = poll(entries, nfds_t(count), timeout)
            if ready < 0 ? errno != EINTR : ready > 0 || remaining < maxTimeout { return }
        }
    }
}

extension pollfd {
    /// Linux gives the events of poll(2) and of epoll the same values.
    fileprivate init(_ descriptor: Int32, _ interest: EpollEvents) {
        self.init(fd: descriptor, events: Int16(truncatingIfNeeded: interest.rawValue), revents: 0)
    }

    fileprivate var readiness: EpollEvents { EpollEvents(rawValue: UInt32(UInt16(bitPattern: revents))) }
}
