import Posix

/// Heads that are longer than an engine holds, where the configuration allows them. They are collected in buffers of their
/// own and read when their last line is there; connections without such heads have no part in it.
extension Worker where E: ~Copyable {
    /// Goes on with a request head that is longer than an engine holds. `client.longHead` has what came before.
    mutating func collectHead(
        _ slot: Slot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let limits = tables.current.pointee.clients.head
        guard keptRequests.collect(bytes, in: &client.pointee.longHead, limits) else {
            return engine.receive(slot, limit: Scratch.headCapacity)
        }
        var held = client.pointee.longHead
        client.pointee.longHead = .none
        defer { keptRequests.giveBack(&held) }
        client.pointee.parse = ParseProgress()
        readRequestHead(slot, client, held.writable)
    }

    /// The same of a response's head.
    mutating func collectHead(
        _ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let limits = tables.current.pointee.clients.responseHead
        guard keptRequests.collect(bytes, in: &upstream.pointee.longHead, limits) else {
            return engine.receive(slot, limit: Scratch.headCapacity)
        }
        var held = upstream.pointee.longHead
        upstream.pointee.longHead = .none
        defer { keptRequests.giveBack(&held) }
        upstream.pointee.parse = ParseProgress()
        readResponseHeads(slot, upstream, held.writable)
    }

    /// The request that goes to the backend is as long, and some fields longer.
    @inline(never)
    mutating func growHeadBuffer(for count: Int) {
        let needed = count + BufferPool.smallCapacity
        if headBuffer.count >= needed { return }
        headBuffer.deallocate()
        headBuffer = .allocate(byteCount: needed, alignment: 64)
    }

    /// Once a second.
    mutating func tidyHeadBuffer() {
        if headBuffer.count == BufferPool.smallCapacity { return }
        headBuffer.deallocate()
        headBuffer = .allocate(byteCount: BufferPool.smallCapacity, alignment: 64)
    }
}

extension BufferPool {
    /// Adds bytes to a head that no engine holds; the first ones are known not to be all of it. True when it can be read: its
    /// last line has come, or it is too long.
    mutating func collect(
        _ bytes: UnsafeMutableRawBufferPointer, in held: inout HeldBytes, _ limits: HeadLimits
    ) -> Bool {
        let isFirst = held.base == nil
        if isFirst { held = takeLong() }
        // The last line's end can lie across both parts.
        let start = max(Int(held.count) - 3, 0)
        append(UnsafeRawBufferPointer(bytes), to: &held)
        if isFirst { return false }
        return held.count >= limits.bytes || BufferPool.hasEmptyLine(held.bytes.bytes, from: start)
    }

    private static func hasEmptyLine(_ bytes: RawSpan, from start: Int) -> Bool {
        var position = start
        while let lineFeed = Scan.lineFeed(bytes, from: position, to: bytes.byteCount) {
            position = lineFeed + 1
            guard position < bytes.byteCount else { return false }
            let next = Scan.byte(bytes, position)
            if next == .lineFeed { return true }
            if next == .carriageReturn, position + 1 < bytes.byteCount, Scan.byte(bytes, position + 1) == .lineFeed {
                return true
            }
        }
        return false
    }
}
