import CLinux
import Glibc

/// A set of epoll event flags, used both to register interest and to report readiness.
public struct EpollEvents: OptionSet, Sendable {
    public let rawValue: UInt32
    public init(rawValue: UInt32) { self.rawValue = rawValue }
    public static let read = EpollEvents(rawValue: EPOLLIN.rawValue)
    public static let write = EpollEvents(rawValue: EPOLLOUT.rawValue)
    public static let peerClosed = EpollEvents(rawValue: EPOLLRDHUP.rawValue)
    public static let hangUp = EpollEvents(rawValue: EPOLLHUP.rawValue)
    public static let error = EpollEvents(rawValue: EPOLLERR.rawValue)
    public static let edgeTriggered = EpollEvents(rawValue: EPOLLET.rawValue)
}

/// An epoll instance with its event buffer. Only one thread may wait on it.
public struct Poller: ~Copyable {
    private let descriptor: FileDescriptor
    private let events: UnsafeMutableBufferPointer<epoll_event>

    public init(capacity: Int = 256) throws(SystemError) {
        let raw = epoll_create1(Int32(EPOLL_CLOEXEC))
        guard raw >= 0 else { throw SystemError("epoll_create1") }
        descriptor = FileDescriptor(owning: raw)
        events = .allocate(capacity: capacity)
        events.initialize(repeating: epoll_event())
    }

    deinit { events.deallocate() }

    /// Registers the descriptor `target`. Each of its events is reported with `token`.
    public borrowing func add(_ target: Int32, _ interest: EpollEvents, token: UInt64) throws(SystemError) {
        try control(EPOLL_CTL_ADD, target, interest, token)
    }

    public borrowing func modify(_ target: Int32, _ interest: EpollEvents, token: UInt64) throws(SystemError) {
        try control(EPOLL_CTL_MOD, target, interest, token)
    }

    public borrowing func remove(_ target: Int32) {
        var unused = epoll_event()
        _ = epoll_ctl(descriptor.raw, EPOLL_CTL_DEL, target, &unused)
    }

    /// Waits at most `timeoutMilliseconds` (-1 waits forever) and returns the number of events available through
    /// `event(_:)`. Returns 0 if a signal interrupts the wait.
    public borrowing func wait(timeoutMilliseconds: Int32) throws(SystemError) -> Int {
        let count = epoll_wait(descriptor.raw, events.baseAddress!, Int32(events.count), timeoutMilliseconds)
        if count < 0 {
            if errno == EINTR { return 0 }
            throw SystemError("epoll_wait")
        }
        return Int(count)
    }

    @inline(__always)
    public borrowing func event(_ index: Int) -> (token: UInt64, readiness: EpollEvents) {
        let event = events[index]
        return (event.data.u64, EpollEvents(rawValue: event.events))
    }

    private borrowing func control(
        _ operation: Int32, _ target: Int32, _ interest: EpollEvents, _ token: UInt64
    ) throws(SystemError) {
        var event = epoll_event(events: interest.rawValue, data: epoll_data_t(u64: token))
        guard epoll_ctl(descriptor.raw, operation, target, &event) == 0 else { throw SystemError("epoll_ctl") }
    }
}
