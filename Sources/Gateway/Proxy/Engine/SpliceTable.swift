import CLinux
import Glibc

/// A zero-copy transfer from one socket to another through a pipe, using splice(2).
struct Splice {
    let source: UInt32
    let target: UInt32
    fileprivate(set) var pipe: KernelPipe
    var bytesToRead: UInt64
    var bytesInPipe = 0

    var remaining: UInt64 { bytesToRead + UInt64(bytesInPipe) }

    /// Whether the splice needs more input from the source socket and has space for it in the pipe.
    var awaitsSource: Bool { bytesToRead > 0 && bytesInPipe < pipe.capacity }
    var awaitsTarget: Bool { bytesInPipe > 0 }

    /// Moves bytes from the source socket into the pipe. Returns a completion on EOF or error.
    fileprivate mutating func fill(_ channel: UnsafeMutablePointer<EngineSocketState>) -> IOCompletion? {
        guard awaitsSource, channel.pointee.flags.contains(.readable) else { return nil }
        let wanted = Int(min(bytesToRead, UInt64(pipe.capacity - bytesInPipe)))
        let count = clinux_splice(channel.pointee.descriptor, pipe.writeEnd, wanted)
        if count > 0 {
            bytesToRead -= UInt64(count)
            bytesInPipe += count
            return nil
        }
        // Deliver the bytes that are still in the pipe before reporting the EOF or error.
        if bytesInPipe > 0 { return nil }
        if count == 0 { return .receivedEOF(ConnectionSlot(source)) }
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
    fileprivate mutating func drain(_ channel: UnsafeMutablePointer<EngineSocketState>) -> IOCompletion? {
        guard awaitsTarget, channel.pointee.flags.contains(.writable) else { return nil }
        let count = clinux_splice(pipe.readEnd, channel.pointee.descriptor, bytesInPipe)
        if count > 0 {
            bytesInPipe -= count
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
    case ended(IOCompletion)
    /// The splice could continue, but has moved as many bytes as it may in this event loop iteration.
    case yielded
    /// The splice is waiting for its source to become readable or its target to become writable.
    case blocked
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
    private static let maxSplices = 128
    private static let maxSparePipes = 16
    static let pipeCapacity = 512 << 10
    /// The number of bytes that one splice may move before it yields to other connections.
    private static let bytesPerTurn = 1 << 20

    private var splices = [Splice?](repeating: nil, count: maxSplices)
    private var freeIDs = Array(1...maxSplices)
    private var sparePipes: [KernelPipe] = []

    deinit {
        for pipe in sparePipes { SpliceTable.close(pipe) }
        for case let splice? in splices { SpliceTable.close(splice.pipe) }
    }

    /// Starts a splice of `count` bytes. Returns false if too many are active or no pipe can be created.
    mutating func start(
        from source: UInt32, to target: UInt32, count: UInt64, _ channels: UnsafeMutablePointer<EngineSocketState>
    ) -> Bool {
        guard !freeIDs.isEmpty, let pipe = sparePipes.popLast() ?? SpliceTable.open() else { return false }
        let id = freeIDs.removeLast()
        splices[id - 1] = Splice(source: source, target: target, pipe: pipe, bytesToRead: count)
        channels[Int(source)].spliceID = UInt32(id)
        channels[Int(target)].spliceID = UInt32(id)
        return true
    }

    /// The number of bytes that the splice from `source` has yet to move, or 0 if there is no splice.
    func remaining(from source: EngineSocketState) -> UInt64 {
        source.spliceID == 0 ? 0 : splices[Int(source.spliceID) - 1]!.remaining
    }

    func isBlockedOnTarget(_ source: EngineSocketState) -> Bool {
        source.spliceID != 0 && splices[Int(source.spliceID) - 1]!.awaitsTarget
    }

    /// Moves as many bytes of the splice as possible without blocking.
    mutating func advance(_ id: Int, _ channels: UnsafeMutablePointer<EngineSocketState>) -> SpliceProgress {
        var splice = self[id]
        let (source, target) = (channels + Int(splice.source), channels + Int(splice.target))
        var budget = SpliceTable.bytesPerTurn
        var completion: IOCompletion?
        var madeProgress = true
        while completion == nil, budget > 0, madeProgress {
            let (before, bytesInPipeBefore) = (splice.remaining, splice.bytesInPipe)
            completion = splice.fill(source) ?? splice.drain(target)
            if completion == nil && splice.remaining == 0 { completion = .spliced(ConnectionSlot(splice.source)) }
            madeProgress = splice.remaining != before || splice.bytesInPipe != bytesInPipeBefore
            budget -= Int(before - splice.remaining)
        }
        self[id] = splice
        switch completion {
        case nil: return madeProgress ? .yielded : .blocked
        case .spliced(let source):
            end(id, channels)
            return .ended(.spliced(source))
        // A failed splice stays in the `SpliceTable` until its source socket is closed, so that the worker can query
        // how many bytes it moved.
        case .some(let failure): return .ended(failure)
        }
    }

    subscript(id: Int) -> Splice {
        get { splices[id - 1]! }
        set { splices[id - 1] = newValue }
    }

    /// Removes a splice from the table. Its pipe is reused only if it is empty.
    mutating func end(_ id: Int, _ channels: UnsafeMutablePointer<EngineSocketState>) {
        let splice = self[id]
        channels[Int(splice.source)].spliceID = 0
        channels[Int(splice.target)].spliceID = 0
        splices[id - 1] = nil
        freeIDs.append(id)
        if splice.bytesInPipe == 0 && sparePipes.count < SpliceTable.maxSparePipes {
            sparePipes.append(splice.pipe)
        } else {
            SpliceTable.close(splice.pipe)
        }
    }

    static func open(capacity wanted: Int = pipeCapacity) -> KernelPipe? {
        var ends: [Int32] = [-1, -1]
        guard clinux_pipe(&ends) == 0 else { return nil }
        let capacity = clinux_set_pipe_capacity(ends[1], Int32(wanted))
        let pipe = KernelPipe(readEnd: ends[0], writeEnd: ends[1], capacity: Int(capacity))
        if capacity > 0 { return pipe }
        // The pipe cannot be enlarged because the user's pipe quota is exhausted. Copying is faster than splicing
        // through the two pages that remain.
        close(pipe)
        return nil
    }

    static func close(_ pipe: KernelPipe) {
        _ = Glibc.close(pipe.readEnd)
        _ = Glibc.close(pipe.writeEnd)
    }
}
