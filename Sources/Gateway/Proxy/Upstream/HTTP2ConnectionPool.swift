import Posix

/// One worker's HTTP/2 connections to each backend, and the streams that are queued until a connection is ready.
struct HTTP2ConnectionPool {
    private struct BackendEntry {
        /// The HTTP/2 connections to the backend that accept new streams. Earlier ones are filled first, so that
        /// surplus ones reach their idle timeout.
        var connections: [ConnectionSlot] = []
        /// The connection that is currently being opened, or `.none`.
        var connecting = ConnectionSlot.none
        /// The head of the queue of streams that wait for a connection, linked through their `BackendConnection`s.
        var first = ConnectionSlot.none
        var last = ConnectionSlot.none
        var queuedStreams = 0
        /// HTTP/2 is not offered to this backend until this time, because it chose HTTP/1.1 through ALPN.
        var speaksHTTP1Until = Instant.zero
        /// Only gRPC calls use HTTP/2 until this time, because the backend reset a stream with HTTP_1_1_REQUIRED.
        var requiresHTTP1Until = Instant.zero
    }

    /// The HTTP/2 connections and queued streams of each backend, indexed by `CompiledBackend.runtimeID`.
    private var entries: [BackendEntry] = []
    private static let http1FallbackDuration = Nanoseconds.seconds(600)

    mutating func grow(to bound: Int) {
        if bound > entries.count { entries += Array(repeating: BackendEntry(), count: bound - entries.count) }
    }

    /// Whether to offer HTTP/2 through ALPN to a backend whose HTTP version is `auto`.
    @inline(__always)
    func offersHTTP2(_ backend: UInt32, forGRPC isGRPC: Bool, at now: Instant) -> Bool {
        entries[Int(backend)].speaksHTTP1Until <= now && (isGRPC || entries[Int(backend)].requiresHTTP1Until <= now)
    }

    mutating func recordHTTP1Required(_ backend: UInt32, at now: Instant) {
        entries[Int(backend)].requiresHTTP1Until = now + HTTP2ConnectionPool.http1FallbackDuration
    }

    mutating func recordHTTP1Fallback(_ backend: UInt32, at now: Instant) {
        entries[Int(backend)].speaksHTTP1Until = now + HTTP2ConnectionPool.http1FallbackDuration
    }

    /// The first stream in the backend's queue, or `.none`.
    func firstQueuedStream(_ backend: UInt32) -> ConnectionSlot { entries[Int(backend)].first }

    /// Returns the backend's connection at `index`, in the order in which they are filled, or nil past the last one.
    @inline(__always)
    func connection(_ index: Int, to backend: UInt32) -> ConnectionSlot? {
        let count = entries[Int(backend)].connections.count
        return index < count ? entries[Int(backend)].connections[index] : nil
    }

    func connecting(_ backend: UInt32) -> ConnectionSlot { entries[Int(backend)].connecting }

    /// The connection that is being opened for a stream, or `.none`.
    func awaitedConnection(of stream: UnsafeMutablePointer<BackendConnection>) -> ConnectionSlot {
        stream.pointee.partner == .none ? connecting(stream.pointee.backendID) : stream.pointee.partner
    }

    mutating func markConnecting(_ slot: ConnectionSlot, to backend: UInt32) { entries[Int(backend)].connecting = slot }

    /// Registers an established connection as available for new streams.
    mutating func add(_ slot: ConnectionSlot, to backend: UInt32) {
        remove(slot, of: backend)
        entries[Int(backend)].connections.append(slot)
    }

    /// Stops assigning new streams to the connection.
    mutating func remove(_ slot: ConnectionSlot, of backend: UInt32) {
        if entries[Int(backend)].connecting == slot { entries[Int(backend)].connecting = .none }
        entries[Int(backend)].connections.removeAll { $0 == slot }
    }

    /// Removes and returns one connection whose backend is no longer in the current routing table, or nil if there is
    /// none.
    mutating func takeObsolete(
        from slab: borrowing Slab<BackendConnection, ConnectionSlot>, accordingTo pool: borrowing IdleConnectionPool
    ) -> ConnectionSlot? {
        for index in entries.indices {
            for (position, slot) in entries[index].connections.enumerated()
            where !pool.isCurrentHTTP2Backend(slab[slot]) {
                entries[index].connections.remove(at: position)
                return slot
            }
        }
        return nil
    }

    /// Removes and returns a connection that has had no stream after `limit`, or nil if there is none.
    @inline(__always)
    mutating func takeConnection(
        to backend: UInt32, idleSince limit: Instant, from slab: borrowing Slab<BackendConnection, ConnectionSlot>
    ) -> ConnectionSlot? {
        for position in entries[Int(backend)].connections.indices {
            let connection: UnsafeMutablePointer<BackendConnection> = slab[entries[Int(backend)].connections[position]]
            guard connection.pointee.openStreams == 0, connection.pointee.lastStreamEnd <= limit else { continue }
            return entries[Int(backend)].connections.remove(at: position)
        }
        return nil
    }

    // MARK: - Queued streams

    mutating func enqueueStream(_ slot: ConnectionSlot, in slab: borrowing Slab<BackendConnection, ConnectionSlot>) {
        let stream = slab[slot]
        let index = Int(stream.pointee.backendID)
        stream.pointee.isQueued = true
        stream.pointee.older = entries[index].last
        stream.pointee.newer = .none
        if entries[index].last == .none {
            entries[index].first = slot
        } else {
            let last = slab[entries[index].last]
            last.pointee.newer = slot
        }
        entries[index].last = slot
        entries[index].queuedStreams += 1
    }

    func queuedStreams(_ backend: UInt32) -> Int { entries[Int(backend)].queuedStreams }

    mutating func dequeueStream(_ backend: UInt32, in slab: borrowing Slab<BackendConnection, ConnectionSlot>)
        -> ConnectionSlot?
    {
        let first = entries[Int(backend)].first
        if first == .none { return nil }
        removeQueuedStream(first, in: slab)
        return first
    }

    mutating func removeQueuedStream(_ slot: ConnectionSlot, in slab: borrowing Slab<BackendConnection, ConnectionSlot>)
    {
        let stream = slab[slot]
        guard stream.pointee.isQueued else { return }
        stream.pointee.isQueued = false
        let (older, newer) = (stream.pointee.older, stream.pointee.newer)
        let index = Int(stream.pointee.backendID)
        entries[index].queuedStreams -= 1
        if older == .none {
            entries[index].first = newer
        } else {
            let neighbor = slab[older]
            neighbor.pointee.newer = newer
        }
        if newer == .none {
            entries[index].last = older
        } else {
            let neighbor = slab[newer]
            neighbor.pointee.older = older
        }
    }
}
