import Posix

/// Message heads that are too long for the engine to buffer, if the configuration allows them. They are collected in a
/// separate buffer and parsed once complete, so ordinary connections pay nothing for this.
extension Worker where E: ~Copyable {
    /// Appends `bytes` to the long request head in `client.longHead`, and parses the head once it is complete.
    mutating func collectHead(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let limits = tables.current.pointee.clients.head
        guard keptRequests.collect(bytes, in: &client.pointee.longHead, limits) else {
            return engine.receive(slot, limit: ScratchBuffer.headCapacity)
        }
        var held = client.pointee.longHead
        client.pointee.longHead = .none
        defer { keptRequests.giveBack(&held) }
        client.pointee.parse = ParseProgress()
        readRequestHead(slot, client, held.writable)
    }

    /// Appends `bytes` to the long response head in `connection.longHead`, and parses the head once it is complete.
    mutating func collectHead(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let limits = tables.current.pointee.clients.responseHead
        guard keptRequests.collect(bytes, in: &upstream.pointee.longHead, limits) else {
            return engine.receive(slot, limit: ScratchBuffer.headCapacity)
        }
        var held = upstream.pointee.longHead
        upstream.pointee.longHead = .none
        defer { keptRequests.giveBack(&held) }
        upstream.pointee.parse = ParseProgress()
        readResponseHeads(slot, upstream, held.writable)
    }

    /// Enlarges `headBuffer` to hold a request head of `count` bytes plus the fields that the gateway adds.
    @inline(never)
    mutating func growHeadBuffer(for count: Int) {
        let needed = count + BufferPool.smallCapacity
        if headBuffer.count >= needed { return }
        headBuffer.deallocate()
        headBuffer = .allocate(byteCount: needed, alignment: 64)
    }

    /// Returns `headBuffer` to its normal size. Called once a second.
    mutating func tidyHeadBuffer() {
        if headBuffer.count == BufferPool.smallCapacity { return }
        headBuffer.deallocate()
        headBuffer = .allocate(byteCount: BufferPool.smallCapacity, alignment: 64)
    }
}

extension BufferPool {
    /// Appends bytes to a long head. The bytes of the first call must be known to be incomplete.
    ///
    /// - Returns: True if the head should be parsed now, because it is complete or exceeds the limit.
    mutating func collect(
        _ bytes: UnsafeMutableRawBufferPointer, in held: inout PooledBuffer, _ limits: HeadLimits
    ) -> Bool {
        let isFirst = held.base == nil
        if isFirst { held = takeLong() }
        // The CRLF CRLF that ends the head may straddle the old and the new bytes.
        let start = max(Int(held.count) - 3, 0)
        append(UnsafeRawBufferPointer(bytes), to: &held)
        if isFirst { return false }
        return held.count >= limits.bytes || BufferPool.hasEmptyLine(held.bytes.bytes, from: start)
    }

    private static func hasEmptyLine(_ bytes: RawSpan, from start: Int) -> Bool {
        var position = start
        while let lineFeed = ByteScanner.lineFeed(bytes, from: position, to: bytes.byteCount) {
            position = lineFeed + 1
            guard position < bytes.byteCount else { return false }
            let next = ByteScanner.byte(bytes, position)
            if next == .lineFeed { return true }
            if next == .carriageReturn, position + 1 < bytes.byteCount, ByteScanner.byte(bytes, position + 1) == .lineFeed {
                return true
            }
        }
        return false
    }
}
