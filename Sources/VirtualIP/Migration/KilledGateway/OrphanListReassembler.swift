import Posix

/// Reassembles an encoded `OrphanList` from UDP chunks, and decides which chunks to request when. This is a pure state
/// machine.
package struct OrphanListReassembler: Sendable {
    package static let retry = Nanoseconds.milliseconds(5)
    package static let byteLimit = 64 << 20

    package struct ChunkRequest: Sendable {
        package var offset: UInt32
        package var count: UInt32
    }

    private var bytes: [UInt8] = []
    private var isThere: [Bool] = []
    private var firstMissing = 0
    /// The index after the last chunk that was requested.
    private var askedEnd = 0
    package private(set) var nextDeadline: Instant

    package init(at now: Instant) { nextDeadline = now }

    /// The encoded list, or nil until all chunks have arrived.
    package var whole: [UInt8]? { !isThere.isEmpty && firstMissing == isThere.count ? bytes : nil }

    package mutating func due(at now: Instant) -> ChunkRequest? {
        guard whole == nil, now >= nextDeadline else { return nil }
        nextDeadline = now + Self.retry
        askedEnd = firstMissing + Int(OrphanMessage.window)
        return ChunkRequest(offset: UInt32(firstMissing * OrphanMessage.partBytes), count: OrphanMessage.window)
    }

    /// Stores a chunk. A chunk whose offset, size or total is inconsistent is ignored.
    package mutating func take(offset: UInt32, total: UInt32, _ part: [UInt8], at now: Instant) {
        let (offset, total) = (Int(offset), Int(total))
        guard 1...Self.byteLimit ~= total else { return }
        if isThere.isEmpty {
            bytes = [UInt8](repeating: 0, count: total)
            isThere = [Bool](repeating: false, count: (total + OrphanMessage.partBytes - 1) / OrphanMessage.partBytes)
        }
        let index = offset / OrphanMessage.partBytes
        guard total == bytes.count, offset % OrphanMessage.partBytes == 0, offset < total,
            part.count == min(OrphanMessage.partBytes, total - offset)
        else { return }
        bytes.replaceSubrange(offset..<offset + part.count, with: part)
        isThere[index] = true
        while firstMissing < isThere.count, isThere[firstMissing] { firstMissing += 1 }
        // The current window is complete, so request the next one immediately.
        if firstMissing >= askedEnd { nextDeadline = now }
    }
}
