import CLinux
import Glibc

/// A zero-copy transfer from one socket to another through a pipe, using splice(2).
struct Splice {
    let source: UInt32
    let target: UInt32
    fileprivate(set) var pipe: KernelPipe
    var unread: UInt64
    var held = 0

    var remaining: UInt64 { unread + UInt64(held) }

    /// Whether the splice needs more input from the source socket and has space for it in the pipe.
    var awaitsSource: Bool { unread > 0 && held < pipe.capacity }
    var awaitsTarget: Bool { held > 0 }

    /// Moves bytes from the source socket into the pipe. Returns a completion on EOF or error.
    fileprivate mutating func fill(_ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        guard awaitsSource, channel.pointee.flags.contains(.readable) else { return nil }
        let wanted = Int(min(unread, UInt64(pipe.capacity - held)))
        let count = clinux_splice(channel.pointee.descriptor, pipe.writeEnd, wanted)
        if count > 0 {
            unread -= UInt64(count)
            held += count
            return nil
        }
        // Deliver the bytes that are still in the pipe before reporting the EOF or error.
        if held > 0 { return nil }
        if count == 0 { return .receivedEnd(ConnectionSlot(source)) }
        switch errno {
        case EAGAIN:
            channel.pointee.flags.remove(.readable)
            return nil
        case EINTR: return nil
        default:
            channel.pointee.flags.insert(.errorReported)
            return .receiveFailed(ConnectionSlot(source), code: errno)
        }
    }

    /// Moves bytes from the pipe into the target socket. Returns a completion on error.
    fileprivate mutating func drain(_ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        guard awaitsTarget, channel.pointee.flags.contains(.writable) else { return nil }
        let count = clinux_splice(pipe.readEnd, channel.pointee.descriptor, held)
        if count > 0 {
            held -= count
            return nil
        }
        switch errno {
        case EAGAIN:
            channel.pointee.flags.remove(.writable)
            return nil
        case EINTR: return nil
        default: return .sendFailed(ConnectionSlot(target), code: errno)
        }
    }
}

enum SpliceProgress {
    /// The splice has completed or failed. A completed splice has already been removed from the table.
    case ended(EngineCompletion)
    /// The splice could continue, but has used up its byte budget for this turn.
    case moving
    /// The splice is waiting for its source to become readable or its target to become writable.
    case waiting
}

struct KernelPipe {
    let readEnd: Int32
    let writeEnd: Int32
    let capacity: Int
}

/// An engine's active splices, with IDs from 1, and spare pipes for future ones.
struct SpliceTable: ~Copyable {
    /// The limit on concurrent splices. Their pipes then hold up to 64 MB of kernel memory, which is what Linux allows
    /// an unprivileged user.
    private static let maximum = 128
    private static let spareMaximum = 16
    private static let pipeCapacity = 512 << 10
    /// The number of bytes that one splice may move before it yields to other connections.
    private static let share = 1 << 20

    private var splices = [Splice?](repeating: nil, count: maximum)
    private var free = Array(1...maximum)
    private var spare: [KernelPipe] = []

    deinit {
        for pipe in spare { SpliceTable.close(pipe) }
        for case let splice? in splices { SpliceTable.close(splice.pipe) }
    }

    /// Starts a splice of `count` bytes. Returns false if too many are active or no pipe can be created.
    mutating func begin(
        from source: UInt32, to target: UInt32, count: UInt64, _ channels: UnsafeMutablePointer<SocketChannel>
    ) -> Bool {
        guard !free.isEmpty, let pipe = spare.popLast() ?? SpliceTable.open() else { return false }
        let number = free.removeLast()
        splices[number - 1] = Splice(source: source, target: target, pipe: pipe, unread: count)
        channels[Int(source)].splice = UInt32(number)
        channels[Int(target)].splice = UInt32(number)
        return true
    }

    /// The number of bytes that the splice from `source` has yet to move, or 0 if there is no splice.
    func remaining(from source: SocketChannel) -> UInt64 {
        source.splice == 0 ? 0 : splices[Int(source.splice) - 1]!.remaining
    }

    func isHeldUp(_ source: SocketChannel) -> Bool {
        source.splice != 0 && splices[Int(source.splice) - 1]!.awaitsTarget
    }

    /// Moves as many bytes of the splice as possible without blocking.
    mutating func advance(_ number: Int, _ channels: UnsafeMutablePointer<SocketChannel>) -> SpliceProgress {
        var splice = self[number]
        let (source, target) = (channels + Int(splice.source), channels + Int(splice.target))
        var share = SpliceTable.share
        var completion: EngineCompletion?
        var moves = true
        while completion == nil, share > 0, moves {
            let (before, heldBefore) = (splice.remaining, splice.held)
            completion = splice.fill(source) ?? splice.drain(target)
            if completion == nil && splice.remaining == 0 { completion = .spliced(ConnectionSlot(splice.source)) }
            moves = splice.remaining != before || splice.held != heldBefore
            share -= Int(before - splice.remaining)
        }
        self[number] = splice
        switch completion {
        case nil: return moves ? .moving : .waiting
        case .spliced(let source):
            end(number, channels)
            return .ended(.spliced(source))
        // A failed splice stays in the table until its source is closed, so that the worker can query how far it got.
        case .some(let failure): return .ended(failure)
        }
    }

    subscript(number: Int) -> Splice {
        get { splices[number - 1]! }
        set { splices[number - 1] = newValue }
    }

    /// Removes a splice from the table. Its pipe is reused only if it is empty.
    mutating func end(_ number: Int, _ channels: UnsafeMutablePointer<SocketChannel>) {
        let splice = self[number]
        channels[Int(splice.source)].splice = 0
        channels[Int(splice.target)].splice = 0
        splices[number - 1] = nil
        free.append(number)
        if splice.held == 0 && spare.count < SpliceTable.spareMaximum {
            spare.append(splice.pipe)
        } else {
            SpliceTable.close(splice.pipe)
        }
    }

    private static func open() -> KernelPipe? {
        var ends: [Int32] = [-1, -1]
        guard clinux_pipe(&ends) == 0 else { return nil }
        let capacity = clinux_set_pipe_capacity(ends[1], Int32(pipeCapacity))
        let pipe = KernelPipe(readEnd: ends[0], writeEnd: ends[1], capacity: Int(capacity))
        if capacity > 0 { return pipe }
        // The pipe cannot be enlarged because the user's pipe quota is exhausted. Copying is faster than splicing
        // through the two pages that remain.
        close(pipe)
        return nil
    }

    private static func close(_ pipe: KernelPipe) {
        _ = Glibc.close(pipe.readEnd)
        _ = Glibc.close(pipe.writeEnd)
    }
}
