import Model
import Posix
import VirtualIPConnections

/// A finished I/O operation or another event that an I/O engine (epoll or io_uring) reports to its worker.
package enum IOCompletion {
    /// A connection was accepted. The receiver of this completion owns the descriptor and must adopt or close it.
    case accepted(ListenerID, descriptor: Int32, peer: SocketAddress)
    /// Accepting a connection failed with the given errno. The listener has stopped accepting.
    case acceptFailed(ListenerID, code: Int32)
    /// The listener's accept queue is empty. Reported once, after `finishAccepting`.
    case acceptFinished(ListenerID)
    case connected(ConnectionSlot)
    case connectFailed(ConnectionSlot, code: Int32)
    /// Data was received. The bytes stay valid until the next call of `next()`. The receiver may overwrite
    /// `ReceiveBufferLayout.headroom` bytes before them and `ReceiveBufferLayout.tailroom` bytes after them. After
    /// `receiveMore`, the bytes that were put back may take up part of the headroom.
    case received(ConnectionSlot, UnsafeMutableRawBufferPointer)
    case receivedEOF(ConnectionSlot)
    case receiveFailed(ConnectionSlot, code: Int32)
    /// The kernel has now accepted all output that was pending on this connection.
    case sent(ConnectionSlot)
    case sendFailed(ConnectionSlot, code: Int32)
    /// The splice(2) transfer from this connection has handed all its bytes to the target socket.
    case spliced(ConnectionSlot)
    /// `relay` has moved this many bytes from this connection to its target, without a copy.
    case relayed(ConnectionSlot, count: Int)
    /// The peer reset the connection while no receive was pending. Data that arrived earlier can still be read.
    case reset(ConnectionSlot)
    /// The peer's FIN arrived while no receive was pending. Data that precedes it can still be read. Reported once.
    case peerClosed(ConnectionSlot)
    /// A pooled backend connection had unsolicited input just before the next request was to be sent on it (see
    /// `markReused`). Nothing has been or will be sent on the connection.
    case reuseFailed(ConnectionSlot)
    /// The connection is closed. This is the last completion for its slot, which may now be reused.
    case closed(ConnectionSlot)
    /// The I/O engine has no more operations in flight for a socket that is being removed with `detach`. The caller
    /// must call `takeDetached` next to get the socket.
    case detached(ConnectionSlot)
    /// A client opened a stream on this HTTP/2 connection. The caller must call `adoptStream` or `refuseStream` next.
    case streamOpened(on: ConnectionSlot)
    /// The HTTP/2 connection serves no more streams, and the peer has been notified. The caller must close it.
    case http2Finished(ConnectionSlot)
    /// Another thread has posted a command to the worker's mailbox.
    case woken
}

package enum SendOutcome {
    /// The kernel has accepted all bytes of the send, or gets them in a batch at the end of this event loop iteration.
    /// If that batched send is short, the remainder is sent later; if it fails, `sendFailed` is reported.
    case done
    /// The kernel has not accepted all bytes of the send. The I/O engine has buffered the remainder and will report
    /// `sent` or `sendFailed`.
    case pending
    case failed(code: Int32)
}

/// The socket I/O of one worker thread. The worker starts operations by slot and fetches their completions one at a
/// time.
///
/// The interface is modeled on io_uring, so that connection logic is the same for every engine. Memory never changes
/// owners: bytes passed to `send` and `unread` may be reused as soon as the call returns.
package protocol Engine: ~Copyable {
    /// Creates the I/O engine of one worker.
    ///
    /// - Parameters:
    ///   - capacity: The number of connection slots. Every slot index is less than this.
    ///   - clients: The number of client slots, which come first. The remaining slots are for backends.
    ///   - wake: A descriptor whose readability is reported as `woken`.
    init(capacity: Int, clients: Int, wake: Int32, memory: WorkerMemoryLimits) throws(SystemError)

    /// Blocks until a completion is available or `deadline` has passed.
    mutating func wait(until deadline: Instant, now: Instant) throws(SystemError)

    /// Returns the next I/O completion, or nil if there is none or the work budget of this event loop iteration is used
    /// up.
    mutating func next() -> IOCompletion?

    /// Starts accepting connections on a listening socket. The caller keeps ownership of the descriptor.
    mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError)
    /// Stops accepting temporarily. New connections wait in the kernel's accept queue.
    mutating func pauseAccepting(on listener: ListenerID)
    mutating func resumeAccepting(on listener: ListenerID)
    /// Accepts the connections that are already queued, and then reports `acceptFinished`.
    mutating func finishAccepting(on listener: ListenerID)
    /// Unregisters the listener. Its descriptor may be closed afterwards.
    mutating func removeListener(_ listener: ListenerID)

    /// Takes ownership of an accepted descriptor and assigns it to `slot`. Closes the descriptor on failure.
    mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError)
    mutating func connect(_ slot: ConnectionSlot, to address: CompiledBackendAddress, from source: IPAddress?)
        throws(SystemError)

    /// Requests one `received`, `receivedEOF` or `receiveFailed` completion. Bytes put back with `unread` are delivered
    /// first, without waiting.
    ///
    /// - Parameter limit: The maximum number of bytes to deliver, at most `ReceiveBufferLayout.capacity`. The engine delivers
    ///   less under memory pressure.
    mutating func receive(_ slot: ConnectionSlot, limit: Int)
    /// Like `receive`, but completes only when new bytes have arrived. They are delivered after the bytes that were put
    /// back with `unread`, of which there must be fewer than `ReceiveBufferLayout.unreadCapacity`.
    mutating func receiveMore(_ slot: ConnectionSlot)
    /// Makes the engine report `peerClosed` and `reset` even while no receive is pending.
    mutating func watchForPeerClose(_ slot: ConnectionSlot)
    /// Announces that an idle backend connection is about to carry another request. Input that arrives before the
    /// request is sent could be mistaken for the response, so the engine reports `reuseFailed` instead of delivering
    /// it. One system call checks all connections that are reused in an event loop iteration.
    mutating func markReused(_ slot: ConnectionSlot)
    /// Whether unsolicited input arrived on a reused connection, so that `reuseFailed` has been or will be reported.
    func isTainted(_ slot: ConnectionSlot) -> Bool
    /// Puts back unconsumed bytes of the last `received` completion, to be delivered again by the next receive.
    mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer)
    /// Sends all of `bytes`. If an earlier send on the slot returned `.pending`, `sent` must have been reported since.
    mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome
    /// Moves the next `count` bytes from `source` to `target` inside the kernel. `source` must have no unread bytes and
    /// no pending receive, and `target` no pending send. The engine then reports `spliced`, or a failure of either
    /// side, in which case the remaining bytes are lost.
    ///
    /// - Returns: False if the caller should copy the next bytes with `receive` and `send` instead.
    mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool
    /// Ends the splice from `source`. The bytes that its target has not taken become unread input of `source`.
    mutating func cancelSplice(_ source: ConnectionSlot)
    /// Like `receive`, but the engine may splice the input to `target` and report `relayed`, or a failure of either
    /// side. A pipe is in use only from the arrival of the bytes until `target` has taken them. Nothing may be sent to
    /// `target` before the completion.
    mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot)
    /// The number of bytes that the splice from `source` has not moved, or 0 if there is no splice. After a failure,
    /// the value stays available until `source` is closed.
    func unsplicedBytes(_ source: ConnectionSlot) -> UInt64
    /// Whether the splice from `source` is waiting for its target to become writable, rather than for input.
    func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool
    /// Half-closes the connection: sends FIN after all pending output.
    mutating func finishSending(_ slot: ConnectionSlot)
    /// Closes the socket immediately. The only completion that follows is `closed`.
    mutating func close(_ slot: ConnectionSlot, _ mode: CloseMode)
    /// Closes the socket gracefully once the kernel has accepted all output; `close` can still end it sooner. If
    /// possible, the FIN goes out with the last data, which saves a packet in each direction. Only `closed`, `reset` or
    /// `peerClosed` can follow.
    mutating func closeWhenSent(_ slot: ConnectionSlot)
    /// Removes a socket from the engine without closing it. Call `flushSends` first. Unsent output leaves with the
    /// socket, and the bytes of a relay become unread input of its source again. The last completion is `detached`.
    mutating func detach(_ slot: ConnectionSlot)
    /// Returns the socket that `detach` has removed from the I/O engine, after which its slot may be reused.
    mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket
    /// Returns the socket with the number of bytes that the engine holds from and for it, or nil if a failure has lost
    /// some. The numbers are exact only while `isDrained` is true.
    func bufferedSocket(_ slot: ConnectionSlot) -> TunnelBaseline.BufferedSocket?
    /// Records that another process also holds a descriptor of the socket, so that closing the slot must shut the
    /// connection down explicitly.
    mutating func markShared(_ slot: ConnectionSlot)
    /// The socket's file descriptor, for queries only. Do not read, write or close it.
    func descriptor(_ slot: ConnectionSlot) -> Int32
    /// Whether all input that the I/O engine has taken from the kernel has either been reported by `next` or is
    /// buffered for a later receive.
    var isDrained: Bool { get }
    /// Hands the connection's batched sends to the kernel now instead of at the end of the event loop iteration, so
    /// that `unsentBytes` is exact.
    mutating func flushSends(_ slot: ConnectionSlot)
    /// Like `flushSends`, but the kernel holds the last segment back for a FIN to share its packet. If no bytes remain
    /// unsent, the caller must half-close or close the connection next.
    mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot)
    /// The number of output bytes on the connection that the kernel is known not to have accepted yet. If there are
    /// any, `sent` will be reported.
    func unsentBytes(_ slot: ConnectionSlot) -> Int
    /// The number of input and output bytes that the engine buffers for the connection.
    func heldBytes(_ slot: ConnectionSlot) -> Int
    /// Whether the engine can queue another send, even if one is already pending.
    func hasRoomToSend(_ slot: ConnectionSlot) -> Bool
    /// Whether data or an EOF may be waiting to be received.
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool
    /// Frees pooled buffers that stayed unused since the last call.
    mutating func trim()
    /// Ends all kernel operations of the engine. This must be the last call, made on the thread that called `wait`.
    mutating func stop()
}

package enum CloseMode {
    /// An ordinary close(2), which normally sends FIN.
    case graceful
    /// Sends RST, which frees all kernel resources at once and leaves no TIME_WAIT entry.
    case reset
}
