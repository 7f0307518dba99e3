import Posix

/// A reference-type wrapper that lets all components on one thread share a `Poller`.
package final class SharedPoller {
    private let poller: Poller
    /// The event buffer, which is reused so that waiting does not allocate.
    private var ready: [(token: UInt64, readiness: EpollEvents)] = []

    package init() throws(SystemError) { poller = try Poller() }

    package func add(_ target: Int32, _ interest: EpollEvents, token: UInt64) throws(SystemError) {
        try poller.add(target, interest, token: token)
    }

    package func modify(_ target: Int32, _ interest: EpollEvents, token: UInt64) throws(SystemError) {
        try poller.modify(target, interest, token: token)
    }

    package func remove(_ target: Int32) { poller.remove(target) }

    /// Waits for events without a timeout.
    package func wait() throws(SystemError) -> [(token: UInt64, readiness: EpollEvents)] {
        try events(timeoutMilliseconds: -1)
    }

    /// Returns the events that are ready now, without blocking.
    package func poll() throws(SystemError) -> [(token: UInt64, readiness: EpollEvents)] {
        try events(timeoutMilliseconds: 0)
    }

    private func events(
        timeoutMilliseconds: Int32
    ) throws(SystemError) -> [(token: UInt64, readiness: EpollEvents)] {
        let count = try poller.wait(timeoutMilliseconds: timeoutMilliseconds)
        ready.removeAll(keepingCapacity: true)
        for index in 0..<count { ready.append(poller.event(index)) }
        return ready
    }
}
