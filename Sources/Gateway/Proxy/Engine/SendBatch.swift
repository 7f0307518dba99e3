import CLinux
import Glibc
import VirtualIPConnections

/// Short socket sends that are copied and then submitted together at the end of an event loop iteration.
///
/// Sending back to back wakes each receiver once instead of repeatedly, and uses the CPU caches better. Sends to
/// backends go first, so that the backends can work while the sends to clients are made.
struct SendBatch: ~Copyable {
    /// The largest send that is batched. Longer ones are made immediately, without a copy.
    static let maxSendBytes = 16 << 10
    /// The maximum number of socket sends in one batch, so that the first sends of an event loop iteration do not wait
    /// for all the others.
    static let maximumCount = Int(CLINUX_MAX_SENDS)
    private static let capacity = 256 << 10

    struct Entry: BitwiseCopyable {
        let index: UInt32
        let bytes: UnsafeRawBufferPointer
    }

    /// The sequence number of the current batch of sends. It starts at 1, so that a zero-initialized
    /// `EngineSocketState` belongs to no batch.
    private(set) var number: UInt32 = 1
    /// Whether the sends have already been written to an io_uring submission queue.
    private(set) var isWritten = false
    private let firstBackendSlot: UInt32
    private let storage = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 64)
    private var used = 0
    /// The batched sends. Those to backends fill the array from the front, and those to clients from the back.
    private let entries = UnsafeMutablePointer<Entry>.allocate(capacity: maximumCount)
    private var backendSends = 0
    private var clientSends = 0
    /// The number of batched sends on reused backend connections, which must be checked for unsolicited input before
    /// the batch is submitted.
    private(set) var reusedCount = 0
    private let polls = UnsafeMutablePointer<pollfd>.allocate(capacity: maximumCount)

    /// - Parameter firstBackendSlot: The lowest slot index of a backend connection. Lower slots belong to clients.
    init(firstBackendSlot: UInt32) { self.firstBackendSlot = firstBackendSlot }

    deinit {
        storage.deallocate()
        entries.deallocate()
        polls.deallocate()
    }

    var count: Int { backendSends + clientSends }

    /// Whether the batch can take one more send, even if that send is later extended to `maxSendBytes`.
    @inline(__always)
    var hasRoom: Bool {
        SendBatch.maxSendBytes <= SendBatch.capacity - used && count < SendBatch.maximumCount && !isWritten
    }

    /// The batched send at `position` in sending order, from 0 to `count` − 1.
    @inline(__always)
    subscript(position: Int) -> Entry {
        entries[position < backendSends ? position : SendBatch.maximumCount - 1 - (position - backendSends)]
    }

    /// Adds a send on a socket to the batch, copying its bytes. `hasRoom` must be true.
    @inline(__always)
    mutating func add(
        _ bytes: UnsafeRawBufferPointer, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) {
        let entryIndex: Int
        if index >= firstBackendSlot {
            entryIndex = backendSends
            backendSends += 1
            if channel.pointee.flags.contains(.reused) { reusedCount += 1 }
        } else {
            clientSends += 1
            entryIndex = SendBatch.maximumCount - clientSends
        }
        (entries + entryIndex).initialize(to: Entry(index: index, bytes: store(bytes)))
        channel.pointee.batchNumber = number
        channel.pointee.batchIndex = UInt32(entryIndex)
    }

    /// Appends `bytes` to the send that this batch already holds for the socket. Returns false if the result would be
    /// too long, the batch has no space for it, or the batch is already in the io_uring submission queue.
    @inline(__always)
    mutating func extend(_ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<EngineSocketState>) -> Bool {
        let entryIndex = Int(channel.pointee.batchIndex)
        let entry = entries[entryIndex]
        guard !isWritten, bytes.count <= SendBatch.maxSendBytes - entry.bytes.count else { return false }
        var first = entry.bytes
        if first.baseAddress! + first.count != storage + used {
            // Moving the send behind the later ones costs far less than a second packet.
            guard SendBatch.maxSendBytes <= SendBatch.capacity - used else { return false }
            first = store(first)
        }
        let combined = UnsafeRawBufferPointer(start: first.baseAddress, count: first.count + store(bytes).count)
        entries[entryIndex] = Entry(index: entry.index, bytes: combined)
        return true
    }

    @inline(__always)
    private mutating func store(_ bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let start = storage + used
        start.copyMemory(from: bytes.baseAddress!, byteCount: bytes.count)
        used += bytes.count
        return UnsafeRawBufferPointer(start: start, count: bytes.count)
    }

    @inline(__always)
    func bytes(of channel: UnsafeMutablePointer<EngineSocketState>) -> UnsafeRawBufferPointer {
        entries[Int(channel.pointee.batchIndex)].bytes
    }

    /// Implements `Engine.bufferedSocket`. `piped` is the number of the socket's input bytes that are in a pipe.
    func bufferedSocket(_ channel: UnsafeMutablePointer<EngineSocketState>, piped: Int) -> TunnelBaseline
        .BufferedSocket?
    {
        let isBatched = channel.pointee.batchNumber == number
        guard channel.pointee.sendError == 0, !(isBatched && isWritten) else { return nil }
        return TunnelBaseline.BufferedSocket(
            channel.pointee.descriptor, input: Int(channel.pointee.unread.count) + piped,
            output: channel.pointee.unsentBytes + (isBatched ? bytes(of: channel).count : 0))
    }

    /// Checks all reused backend connections in the send batch with one poll(2), and marks those with unsolicited input
    /// as tainted, so that their requests are not sent.
    ///
    /// - Parameter taintAll: True if input may have gone unnoticed on any of the connections.
    mutating func taintReusedWithInput(_ channels: UnsafeMutablePointer<EngineSocketState>, taintAll: Bool = false) {
        var count = 0
        for position in 0..<backendSends {
            let channel = channels + Int(entries[position].index)
            guard channel.pointee.flags.contains(.reused) else { continue }
            (polls + count).initialize(
                to: pollfd(
                    fd: channel.pointee.descriptor, events: Int16(POLLIN) | Int16(EPOLLRDHUP.rawValue), revents: 0))
            count += 1
        }
        let anyHasInput = poll(polls, nfds_t(count), 0) != 0
        count = 0
        for position in 0..<backendSends {
            let channel = channels + Int(entries[position].index)
            guard channel.pointee.flags.contains(.reused) else { continue }
            let hasInput = taintAll || anyHasInput && polls[count].revents != 0 || !channel.pointee.unread.isEmpty
            if hasInput { channel.pointee.markTainted() } else { channel.pointee.flags.remove(.reused) }
            count += 1
        }
        reusedCount = 0
    }

    mutating func markWritten() { isWritten = true }

    @inline(__always)
    mutating func reset() {
        if count == 0 { return }
        used = 0
        backendSends = 0
        clientSends = 0
        reusedCount = 0
        isWritten = false
        number = number == .max ? 1 : number + 1
    }
}

extension EngineBuffers {
    /// Queues `bytes` after the socket's pending output, or reports an earlier send error. Returns nil if neither
    /// applies and the caller can send now.
    @inline(__always)
    mutating func queueBehindOutbox(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> SendOutcome? {
        if !channel.pointee.outbox.isEmpty {
            precondition(channel.pointee.backlog.isEmpty, "one send at a time")
            channel.pointee.backlog = retain(bytes)
            return .pending
        }
        if channel.pointee.sendError != 0 {
            let code = channel.pointee.sendError
            channel.pointee.sendError = 0
            return .failed(code: code)
        }
        return nil
    }

    /// Removes `sent` bytes from the front of the socket's pending output. Returns false if no output remains.
    mutating func consumeOutbox(_ channel: UnsafeMutablePointer<EngineSocketState>, by sent: Int) -> Bool {
        channel.pointee.outbox.removeFirst(sent)
        if channel.pointee.outbox.isEmpty {
            pool.release(&channel.pointee.outbox)
            swap(&channel.pointee.outbox, &channel.pointee.backlog)
        }
        return !channel.pointee.outbox.isEmpty
    }

    mutating func releaseAll(_ channel: UnsafeMutablePointer<EngineSocketState>) {
        pool.release(&channel.pointee.outbox)
        pool.release(&channel.pointee.backlog)
        pool.release(&channel.pointee.unread)
    }
}
