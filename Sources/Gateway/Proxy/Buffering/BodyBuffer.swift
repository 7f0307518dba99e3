import HTTP
import Model
import Posix

/// The decoded bytes of one body on their way from a source to a sink. The oldest are in `file`, the next in a running
/// write, and the newest in `memory`. `BodyBufferPool` has the operations that need memory or disk space.
struct BodyBuffer {
    enum Kind {
        /// A request body is read only once it is complete, and is kept so that a retry can read it again.
        case request
        /// A response body is read while it grows, and what has been read is discarded.
        case response
    }

    enum Medium {
        /// The memory for the whole body is reserved at the start, so that storing it cannot fail.
        case memory
        case memoryAndDisk
        /// A chunked request is kept in memory to learn its length. It is streamed after all once it proves large or slow.
        case memoryWhileSmall
    }

    enum NextPart {
        case bytes(UnsafeRawBufferPointer)
        /// The next bytes have to be read from the file.
        case onDisk
        case awaitingDisk
        case end
    }

    /// The number of bytes that are kept in memory, written, read or sent at a time.
    static let partBytes = ReceiveBufferLayout.capacity

    /// With its head and one more receive, this much of a chunked request fits into a large buffer.
    static let maxSmallBytes: Int = 128 << 10
    /// How long a chunked request may take to prove small. Its backend may be meant to respond while it arrives.
    static let maxSmallTime: Nanoseconds = .seconds(1)

    let kind: Kind
    let request: RequestSlot
    var slot = RequestSlot.none
    /// The retained file, if the body has outgrown memory.
    var file: Unmanaged<BufferFile>?
    /// The position after the last byte in the file.
    var fileEnd = 0
    var memory = PooledBuffer.none
    /// The position of the next byte to send.
    var position = 0
    /// The bytes from `position` on that have been read from the file.
    var loaded = PooledBuffer.none
    /// The last chunk and the trailer section of a chunked response.
    var ending = PooledBuffer.none
    /// The running disk job. It is not retained here, because it lives until the worker has handled its result.
    var job: Unmanaged<BufferDiskJob>?
    /// The announced length of a request body, which its file reserves at once so that uploads do not starve each other.
    var expectedBytes = 0
    var medium = Medium.memoryAndDisk
    var hasWriteFailed = false
    /// Whether no receive is pending at the source.
    var isSourcePaused = true
    /// Whether the client has to accept pending output before it is sent more of a response.
    var isClientBlocked = false

    init(_ kind: Kind, for request: RequestSlot) {
        self.kind = kind
        self.request = request
    }

    /// The part of a huge allocation that the body will never reach, and that the kernel therefore never provides.
    var untouchedBytes: Int { medium == .memory && memory.size == .huge ? BufferPool.hugeCapacity - expectedBytes : 0 }

    var isReading: Bool { job?.takeUnretainedValue().operation == .read }

    /// The position after the last byte.
    var end: Int {
        let job = job?.takeUnretainedValue()
        return fileEnd + (job?.operation == .write ? Int(job?.data.count ?? 0) : 0) + Int(memory.count)
    }

    var nextPart: NextPart {
        if !loaded.isEmpty { return .bytes(loaded.bytes) }
        if job != nil { return .awaitingDisk }
        if position < fileEnd { return .onDisk }
        let part = memory.bytes.dropFirst(position - fileEnd).prefix(Self.partBytes)
        return part.isEmpty ? .end : .bytes(UnsafeRawBufferPointer(rebasing: part))
    }
}
