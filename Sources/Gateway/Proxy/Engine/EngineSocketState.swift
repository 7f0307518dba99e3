import CLinux
import Glibc
import Model
import Posix
import VirtualIPConnections

/// An engine's state for the socket in one slot. All fields are zero while the slot is free.
struct EngineSocketState: BitwiseCopyable {
    struct Flags: OptionSet, BitwiseCopyable {
        let rawValue: UInt32
        static let open = Flags(rawValue: 1 << 0)
        static let connecting = Flags(rawValue: 1 << 1)
        /// The socket may have input. A readiness event sets this flag, and a short read clears it.
        static let readable = Flags(rawValue: 1 << 2)
        static let writable = Flags(rawValue: 1 << 3)
        /// The peer's FIN has arrived. Unread data may still precede it.
        static let peerClosed = Flags(rawValue: 1 << 4)
        static let errored = Flags(rawValue: 1 << 5)
        static let errorReported = Flags(rawValue: 1 << 6)
        /// The peer's FIN has been reported, either as `peerClosed` or as the EOF of a receive.
        static let peerCloseReported = Flags(rawValue: 1 << 21)
        /// The connection was taken from the idle pool, and nothing has been sent on it since.
        static let reused = Flags(rawValue: 1 << 24)
        /// Unsolicited input arrived on a reused connection before its first send, so all sends are dropped.
        /// `taintUnreported` is also set until `reuseFailed` has been reported.
        static let tainted = Flags(rawValue: 1 << 25)
        static let taintUnreported = Flags(rawValue: 1 << 26)
        static let wantsReceive = Flags(rawValue: 1 << 7)
        /// The pending receive must wait for new bytes from the socket. Bytes that the worker has put back do not
        /// complete it.
        static let wantsMore = Flags(rawValue: 1 << 8)
        /// The pending receive may splice its bytes to `relayTarget`.
        static let relays = Flags(rawValue: 1 << 27)
        /// The connection is in the `ReadySocketQueue`, because it can make progress without a new I/O event.
        static let queued = Flags(rawValue: 1 << 9)
        /// The socket is closed, but the `closed` completion has not been reported yet.
        static let closing = Flags(rawValue: 1 << 10)
        /// FIN is to be sent once the kernel has accepted all pending output.
        static let finPending = Flags(rawValue: 1 << 17)
        /// The batched send that is being flushed is the last one before a FIN.
        static let finFollows = Flags(rawValue: 1 << 28)
        /// The socket is to be closed as soon as the kernel has accepted all output.
        static let closesWhenSent = Flags(rawValue: 1 << 18)
        /// The socket is to be removed from the I/O engine, without being closed, as soon as no kernel operation is in
        /// flight for it.
        static let detaching = Flags(rawValue: 1 << 19)

        /// Another process holds a descriptor of the same socket, so close(2) alone does not end the connection.
        static let shared = Flags(rawValue: 1 << 20)

        // Only `IOUringEngine` uses the following flags.

        /// A multishot receive is active: the kernel fills provided buffers whether or not the worker has asked for
        /// input.
        static let armed = Flags(rawValue: 1 << 11)
        /// The multishot receive is being canceled.
        static let disarming = Flags(rawValue: 1 << 12)
        /// A large burst arrived, so the socket is read with direct system calls into one large buffer.
        static let bulkMode = Flags(rawValue: 1 << 13)
        static let pollsInput = Flags(rawValue: 1 << 14)
        static let pollsOutput = Flags(rawValue: 1 << 15)
        /// A send of `outbox` is in flight in the kernel.
        static let sending = Flags(rawValue: 1 << 16)
        /// The peer's FIN must be reported even though no receive is pending.
        static let watchesPeerClose = Flags(rawValue: 1 << 22)
        static let pollsPeerClose = Flags(rawValue: 1 << 23)
        /// The flags that each indicate an io_uring operation in flight for the socket.
        static let operationsInFlight: Flags = [
            .armed, .disarming, .pollsInput, .pollsOutput, .pollsPeerClose, .sending,
        ]

        /// Whether the socket is being closed or removed from the I/O engine. No new operation may start, because its
        /// descriptor may soon be reused.
        var isBeingReleased: Bool { !isDisjoint(with: [.closing, .closesWhenSent, .detaching]) }
    }

    var descriptor: Int32
    /// Incremented each time this slot is closed, so that stale events can be recognized.
    var generation: UInt32
    var nextReady: UInt32
    var flags: Flags
    var receiveLimit: UInt32
    /// The ID in `SpliceTable` of the splice(2) transfer whose source or target this socket is, or 0 for none.
    var spliceID: UInt32
    var relayTarget: UInt32
    /// Output that the kernel has not accepted yet. It is non-empty while a send is pending.
    var outbox: PooledBuffer
    var unread: PooledBuffer
    /// Further output that waits until the kernel has accepted the pending send in `outbox`.
    var backlog: PooledBuffer
    /// The number of the last `SendBatch` that held a send for this slot. `batchIndex` locates the send in that batch.
    var batchNumber: UInt32
    var batchIndex: UInt32
    /// The errno of a failed send that has not been reported yet, or 0.
    var sendError: Int32

    // Only `IOUringEngine` uses the following field.

    /// The errno of a failed receive, or 0.
    var receiveError: Int32

    /// Frees the slot and returns its socket with any unread input and unsent output.
    mutating func detach(_ pool: inout BufferPool) -> DetachedSocket {
        var detached = DetachedSocket(descriptor: descriptor, unread: Array(unread.bytes))
        detached.unsent = Array(outbox.bytes) + backlog.bytes
        detached.hasFailed = sendError != 0 || receiveError != 0
        pool.release(&unread)
        pool.release(&outbox)
        pool.release(&backlog)
        (sendError, receiveError) = (0, 0)
        flags = []
        generation &+= 1
        return detached
    }

    /// - Parameter mayHaveFailed: False if the socket became writable without an error or hang-up, so that the system
    ///   call for its error can be saved.
    mutating func finishConnecting(_ slot: ConnectionSlot, mayHaveFailed: Bool) -> IOCompletion {
        flags.remove(.connecting)
        let code = mayHaveFailed ? Socket.pendingError(descriptor) : 0
        return code == 0 ? .connected(slot) : .connectFailed(slot, code: code)
    }

    @inline(__always)
    var unsentBytes: Int { Int(outbox.count) + Int(backlog.count) }

    var heldBytes: Int { unsentBytes + Int(unread.count) }

    /// Sends FIN after the unsent bytes.
    mutating func finishSending() {
        if unsentBytes > 0 { flags.insert(.finPending) } else { shutdown(descriptor, Int32(SHUT_WR)) }
    }

    /// Sets up the socket for a graceful close or a reset. Call this before closing the descriptor.
    @inline(__always)
    func prepareToClose(_ mode: CloseMode) {
        switch mode {
        case .graceful: break
        case .reset: Socket.resetOnClose(descriptor)
        }
        // close(2) alone does not end a connection while another process holds a descriptor of it.
        guard flags.contains(.shared) else { return }
        switch mode {
        case .graceful: shutdown(descriptor, Int32(SHUT_RDWR))
        case .reset: Socket.abort(descriptor)
        }
    }

    @inline(__always)
    mutating func recordReadiness(_ readiness: EpollEvents) {
        // Test the raw bits, because the set operations of `EpollEvents` would be several cross-module calls per event.
        let events = readiness.rawValue
        if events & EPOLLIN.rawValue != 0 { flags.insert(.readable) }
        if events & EPOLLOUT.rawValue != 0 { flags.insert(.writable) }
        if events & EPOLLRDHUP.rawValue != 0 { flags.formUnion([.readable, .peerClosed]) }
        if events & EPOLLHUP.rawValue != 0 { flags.formUnion([.readable, .writable, .peerClosed]) }
        if events & EPOLLERR.rawValue != 0 { flags.formUnion([.readable, .writable, .errored]) }
    }

    var receiveMoreLimit: Int {
        precondition(unread.count < ReceiveBufferLayout.unreadCapacity, "receiveMore with a full unread buffer")
        return min(ReceiveBufferLayout.headCapacity, ReceiveBufferLayout.unreadCapacity - Int(unread.count))
    }

    /// Marks a receive of at most `limit` bytes as pending.
    ///
    /// - Parameter more: `wantsMore` if only new bytes from the socket may complete the receive, and otherwise the
    ///   empty set.
    @inline(__always)
    mutating func wantReceive(limit: Int, _ more: Flags) {
        precondition(flags.contains(.open), "the slot is not open")
        flags.subtract([.wantsMore, .watchesPeerClose, .relays])
        flags.formUnion(more.union(.wantsReceive))
        receiveLimit = UInt32(limit)
    }

    /// Whether a pending receive can make progress without another readiness event.
    @inline(__always)
    var canReceive: Bool {
        guard flags.contains(.wantsReceive) else { return false }
        return flags.contains(.readable) || (!unread.isEmpty && !flags.contains(.wantsMore))
    }

    /// Whether newly arrived bytes can complete the pending receive, with no earlier input to be delivered first.
    @inline(__always)
    var acceptsNewBytes: Bool {
        flags.contains(.wantsReceive) && (unread.isEmpty || flags.contains(.wantsMore))
    }

    @inline(__always)
    var hasWork: Bool {
        if canReceive { return true }
        if !outbox.isEmpty && flags.contains(.writable) { return true }
        return hasUnreportedReset || hasUnreportedPeerClose
    }

    @inline(__always)
    var hasUnreportedReset: Bool {
        flags.contains(.errored) && flags.isDisjoint(with: [.errorReported, .wantsReceive])
    }

    @inline(__always)
    var hasUnreportedPeerClose: Bool {
        flags.contains(.peerClosed) && flags.isDisjoint(with: [.peerCloseReported, .wantsReceive])
    }

    /// Whether data, an EOF or an error is waiting to be received. Peeks at the socket if nothing is buffered.
    func hasInput() -> Bool {
        if !unread.isEmpty { return true }
        var byte: UInt8 = 0
        return recv(descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)) >= 0 || errno != EAGAIN
    }

    @inline(__always)
    mutating func markTainted() {
        flags.subtract([.reused, .wantsReceive])
        flags.formUnion([.tainted, .taintUnreported])
    }
}
