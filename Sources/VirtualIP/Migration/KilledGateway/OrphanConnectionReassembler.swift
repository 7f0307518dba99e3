import Posix

/// Reassembles an encoded `OrphanConnectionList` from UDP chunks, and decides which chunks to request when. This is a pure state
/// machine.
package struct OrphanConnectionReassembler: Sendable {
    package static let retryInterval = Nanoseconds.milliseconds(5)
    package static let maxBytes = 64 << 20

    package struct ChunkRequest: Sendable {
        package var offset: UInt32
        package var count: UInt32
    }

    private var bytes: [UInt8] = []
    private var isReceived: [Bool] = []
    private var firstMissingChunk = 0
    /// The index just past the last UDP chunk that was requested. Once all chunks before it have arrived, the next ones
    /// are requested.
    private var requestedEnd = 0
    package private(set) var nextDeadline: Instant

    package init(at now: Instant) { nextDeadline = now }

    /// The encoded list of a killed gateway's connections, or nil until all its UDP chunks have arrived.
    package var completeList: [UInt8]? { !isReceived.isEmpty && firstMissingChunk == isReceived.count ? bytes : nil }

    package mutating func nextRequest(at now: Instant) -> ChunkRequest? {
        guard completeList == nil, now >= nextDeadline else { return nil }
        nextDeadline = now + Self.retryInterval
        requestedEnd = firstMissingChunk + Int(OrphanConnectionMessage.chunksPerRequest)
        return ChunkRequest(
            offset: UInt32(firstMissingChunk * OrphanConnectionMessage.chunkBytes),
            count: OrphanConnectionMessage.chunksPerRequest)
    }

    /// Stores one UDP chunk of a killed gateway's encoded connection list. A chunk whose offset, size or total is
    /// inconsistent is ignored.
    package mutating func insert(offset: UInt32, total: UInt32, _ chunk: [UInt8], at now: Instant) {
        let (offset, total) = (Int(offset), Int(total))
        guard 1...Self.maxBytes ~= total else { return }
        if isReceived.isEmpty {
            bytes = [UInt8](repeating: 0, count: total)
            isReceived = [Bool](
                repeating: false,
                count: (total + OrphanConnectionMessage.chunkBytes - 1) / OrphanConnectionMessage.chunkBytes)
        }
        let index = offset / OrphanConnectionMessage.chunkBytes
        guard total == bytes.count, offset % OrphanConnectionMessage.chunkBytes == 0, offset < total,
            chunk.count == min(OrphanConnectionMessage.chunkBytes, total - offset)
        else { return }
        bytes.replaceSubrange(offset..<offset + chunk.count, with: chunk)
        isReceived[index] = true
        while firstMissingChunk < isReceived.count, isReceived[firstMissingChunk] { firstMissingChunk += 1 }
        // All requested chunks have arrived, so request the next ones immediately.
        if firstMissingChunk >= requestedEnd { nextDeadline = now }
    }
}
