import HTTP
import Model
import Posix

/// The buffered bodies of one worker. It moves their bytes between memory and disk, and knows nothing of sockets.
struct BodyBufferPool: ~Copyable {
    typealias Buffer = UnsafeMutablePointer<BodyBuffer>

    /// Replaces `BodyBuffer.partBytes` while the node is short of memory. Two such parts fit into a small buffer.
    private static let smallPartBytes = ReceiveBufferLayout.headCapacity

    private var slab: Slab<BodyBuffer, RequestSlot>
    private var memory: BufferPool
    /// The part of `memory.bytesInUse` that has been added to the node's total.
    private var reportedBytes = 0
    /// The sum of `BodyBuffer.untouchedBytes`.
    private var untouchedBytes = 0
    let storage: BufferStorage
    private let worker: WorkerHandle

    init(capacity: Int, _ options: DataPlaneOptions, worker: WorkerHandle) {
        slab = Slab(firstIndex: 0, capacity: capacity)
        memory = BufferPool(options.memory)
        storage = options.bufferStorage
        self.worker = worker
    }

    deinit {
        for slot in slab.liveSlots {
            let buffer = slab[slot].pointee
            buffer.memory.base?.deallocate()
            buffer.loaded.base?.deallocate()
            buffer.ending.base?.deallocate()
            buffer.file?.release()
        }
    }

    var count: Int { slab.count }

    mutating func trim() { memory.trim() }

    mutating func acquire(_ kind: BodyBuffer.Kind, for request: RequestSlot) -> Buffer {
        guard let slot = slab.insert(BodyBuffer(kind, for: request)) else {
            preconditionFailure("the slab must have a slot for every request and response")
        }
        slab[slot].pointee.slot = slot
        return slab[slot]
    }

    mutating func acquire(forBodyOf request: UnsafeMutablePointer<Request>, in medium: BodyBuffer.Medium) -> Buffer {
        let buffer = acquire(.request, for: request.pointee.slot)
        let count = Int(clamping: request.pointee.body.decoder.remaining ?? 0)
        (buffer.pointee.expectedBytes, buffer.pointee.medium) = (count, medium)
        guard medium == .memory else { return buffer }
        _ = memory.reserve(count, after: &buffer.pointee.memory)
        untouchedBytes += buffer.pointee.untouchedBytes
        reportMemory()
        return buffer
    }

    /// Returns a buffer with the same complete request body as `original`. The two share their file.
    mutating func acquire(copying original: Buffer, for request: RequestSlot) -> Buffer {
        let copy = acquire(.request, for: request)
        copy.pointee.file = original.pointee.file?.retain()
        copy.pointee.fileEnd = original.pointee.fileEnd
        append(original.pointee.memory.bytes, to: copy)
        return copy
    }

    mutating func release(_ reference: inout Buffer?) {
        guard let buffer = reference.take() else { return }
        untouchedBytes -= buffer.pointee.untouchedBytes
        buffer.pointee.job.take()?.takeUnretainedValue().buffer = nil
        buffer.pointee.file.take()?.release()
        memory.release(&buffer.pointee.memory)
        memory.release(&buffer.pointee.loaded)
        memory.release(&buffer.pointee.ending)
        slab.remove(buffer.pointee.slot)
        reportMemory()
    }

    private var partBytes: Int { storage.isShortOfMemory ? Self.smallPartBytes : BodyBuffer.partBytes }

    private mutating func reportMemory() {
        let bytes = memory.bytesInUse - untouchedBytes
        if bytes == reportedBytes { return }
        storage.changeMemory(by: bytes - reportedBytes)
        reportedBytes = bytes
    }

    // MARK: - Filling

    /// Whether the buffer's memory has to be written to disk or sent before more is received.
    func isFull(_ buffer: Buffer) -> Bool {
        buffer.pointee.medium == .memoryAndDisk && buffer.pointee.memory.count >= partBytes
    }

    /// Whether a request of unknown length has become too large to wait for its end.
    func mustStream(_ buffer: Buffer) -> Bool {
        buffer.pointee.medium == .memoryWhileSmall && buffer.pointee.end >= min(partBytes, BodyBuffer.maxSmallBytes)
    }

    /// The number of bytes to receive next, so that the buffer's memory does not outgrow its size class.
    func receiveLimit(_ buffer: Buffer) -> Int {
        if buffer.pointee.medium == .memory { return BodyBuffer.partBytes }
        return max(partBytes - Int(buffer.pointee.memory.count), Self.smallPartBytes)
    }

    mutating func append(_ bytes: UnsafeRawBufferPointer, to buffer: Buffer) {
        memory.append(bytes, to: &buffer.pointee.memory)
        reportMemory()
    }

    /// Stores a part of a response that is framed for the client. Chunks lose their framing, because the buffer is
    /// read in parts of other sizes, and `HTTP2Layer` takes only whole chunks.
    @inline(never)
    mutating func append(_ message: UnsafeRawBufferPointer, framing: BodyFraming, to buffer: Buffer) {
        guard framing == .chunked else { return append(message, to: buffer) }
        var rest = message
        while let chunk = TrustedBodyChunk(rest) {
            if chunk.isLast {
                memory.append(rest, to: &buffer.pointee.ending)
            } else {
                memory.append(UnsafeRawBufferPointer(rebasing: rest[chunk.content]), to: &buffer.pointee.memory)
            }
            rest = UnsafeRawBufferPointer(rebasing: rest[chunk.byteCount...])
        }
        assertInvariant(rest.isEmpty, "a chunked response must be sent in whole chunks")
        reportMemory()
    }

    /// Starts writing the buffer's memory to its file if it is full and no job is running. Throws if a limit is in the
    /// way, and leaves the bytes in memory.
    mutating func spillIfFull(_ buffer: Buffer) throws(BufferFailure) {
        guard isFull(buffer), buffer.pointee.job == nil, !buffer.pointee.hasWriteFailed else { return }
        let isResponse = buffer.pointee.kind == .response
        if isResponse, storage.hasOverdueWrites { throw .unresponsive }
        let (capacity, end) = (isResponse ? storage.settings.responseBytes : .max, buffer.pointee.end)
        guard end - buffer.pointee.position <= capacity else { throw .diskLimit }
        if buffer.pointee.file == nil {
            buffer.pointee.file = .passRetained(try BufferFile(in: storage, capacity: capacity, isOptional: isResponse))
        }
        try buffer.pointee.file?.takeUnretainedValue().reserve(upTo: max(end, buffer.pointee.expectedBytes))
        let data = buffer.pointee.memory
        buffer.pointee.memory = .none
        start(.write, data, at: buffer.pointee.fileEnd, buffer)
    }

    // MARK: - Emptying

    /// Adds the framing to the head in the request's `replayBuffer`: a length if the body is complete, and else chunks.
    /// An incomplete or small body follows the head there, and so leaves in the same send.
    mutating func finishHead(
        of request: UnsafeMutablePointer<Request>, scratch: UnsafeMutableRawBufferPointer, _ buffers: inout BufferPool
    ) {
        guard let buffer = request.pointee.body.buffer else { preconditionFailure("the request is not buffered") }
        let (count, isComplete): (Int, Bool) = (buffer.pointee.end, request.pointee.exchange.requestEnded)
        var output: HeadWriter = HeadWriter(scratch)
        HopFieldWriter.writeFraming(isComplete ? .length(UInt64(count)) : .chunked, to: &output)
        output.write("\r\n")
        // The framing takes the place of the empty line that ends the head.
        request.pointee.replayBuffer.removeLast(2)
        buffers.append(output.bytes ?? .empty, to: &request.pointee.replayBuffer)
        if isComplete {
            guard buffer.pointee.file == nil, request.pointee.fitsInReplayBuffer(count) else { return }
            buffers.append(buffer.pointee.memory.bytes, to: &request.pointee.replayBuffer)
        } else if count > 0 {
            let end: Int = ChunkFraming.maxSizeLineBytes
            let start: Int = ChunkFraming.writeSizeLine(count, endingAt: end, of: scratch)
            buffers.append(UnsafeRawBufferPointer(rebasing: scratch[start..<end]), to: &request.pointee.replayBuffer)
            buffers.append(buffer.pointee.memory.bytes, to: &request.pointee.replayBuffer)
            buffers.append(ChunkFraming.dataEnd.buffer, to: &request.pointee.replayBuffer)
        }
        release(&request.pointee.body.buffer)
    }

    /// Starts reading the next part from the file.
    mutating func load(_ buffer: Buffer) {
        let count = min(buffer.pointee.fileEnd - buffer.pointee.position, partBytes)
        var data = PooledBuffer.none
        _ = memory.reserve(count, after: &data)
        data.grow(by: count)
        reportMemory()
        start(.read, data, at: buffer.pointee.position, buffer)
    }

    /// Moves past the `count` bytes that `BodyBuffer.nextPart` has returned.
    mutating func advance(_ buffer: Buffer, by count: Int) {
        memory.release(&buffer.pointee.loaded)
        buffer.pointee.position += count
        if buffer.pointee.kind == .response, buffer.pointee.position >= buffer.pointee.fileEnd {
            memory.removeFirst(buffer.pointee.position - buffer.pointee.fileEnd, of: &buffer.pointee.memory)
            buffer.pointee.file.take()?.release()
            (buffer.pointee.position, buffer.pointee.fileEnd) = (0, 0)
        }
        reportMemory()
    }

    mutating func rewind(_ buffer: Buffer) {
        memory.release(&buffer.pointee.loaded)
        buffer.pointee.position = 0
        reportMemory()
    }

    // MARK: - Disk jobs

    private func start(_ operation: BufferDiskJob.Operation, _ data: PooledBuffer, at position: Int, _ buffer: Buffer) {
        guard let file = buffer.pointee.file else { preconditionFailure("a disk job needs a file") }
        let job = BufferDiskJob(operation, data, at: position, of: file.takeUnretainedValue())
        job.buffer = buffer
        buffer.pointee.job = .passUnretained(job)
        job.start(for: worker)
    }

    /// Stops waiting for a response's write if one is running, and continues with a copy of its bytes.
    mutating func abandonWrite(of buffer: Buffer) {
        guard let job = buffer.pointee.job.take()?.takeUnretainedValue() else { return }
        job.markOverdue()
        var bytes = memory.acquire(copying: job.data.bytes)
        restore(&bytes, to: buffer)
        memory.release(&bytes)
        reportMemory()
    }

    /// Returns unwritten bytes to memory, ahead of those that have arrived since, so that a response loses nothing.
    private mutating func restore(_ bytes: inout PooledBuffer, to buffer: Buffer) {
        memory.append(buffer.pointee.memory.bytes, to: &bytes)
        swap(&buffer.pointee.memory, &bytes)
    }

    /// Applies the result of a disk job. Returns its buffer, or nil if that has been released meanwhile.
    mutating func finish(_ job: BufferDiskJob) -> Buffer? {
        defer {
            memory.release(&job.data)
            reportMemory()
        }
        guard let buffer = job.buffer else { return nil }
        buffer.pointee.job = nil
        switch job.operation {
        case .write where job.hasFailed:
            restore(&job.data, to: buffer)
            buffer.pointee.hasWriteFailed = true
        case .write: buffer.pointee.fileEnd += Int(job.data.count)
        case .read:
            // A retry may have rewound the buffer.
            if !job.hasFailed, job.position == buffer.pointee.position { swap(&buffer.pointee.loaded, &job.data) }
        }
        return buffer
    }
}
