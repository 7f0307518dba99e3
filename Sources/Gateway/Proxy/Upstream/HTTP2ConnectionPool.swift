import Posix

/// One worker's HTTP/2 connections to each backend, and the streams that are queued until a connection is ready.
struct HTTP2ConnectionPool {
    private struct BackendEntry {
        /// The connections that accept new streams. Earlier ones are filled first, so that surplus ones reach their
        /// idle timeout.
        var connections: [ConnectionSlot] = []
        /// The connection that is currently being opened, or `.none`.
        var dialled = ConnectionSlot.none
        /// The head of the queue of streams that wait for a connection, linked through their `BackendConnection`s.
        var first = ConnectionSlot.none
        var last = ConnectionSlot.none
        var waiting = 0
        /// HTTP/2 is not offered to this backend until this time, because it chose HTTP/1.1 through ALPN.
        var speaksHTTP1Until = Instant.zero
    }

    /// The state of each backend, indexed by `BackendSlot.runtimeID`.
    private var places: [BackendEntry] = []
    private static let choiceTime = Nanoseconds.seconds(600)

    mutating func grow(to bound: Int) {
        if bound > places.count { places += Array(repeating: BackendEntry(), count: bound - places.count) }
    }

    /// Whether to offer HTTP/2 through ALPN to a backend whose HTTP version is `auto`.
    @inline(__always)
    func offersHTTP2(_ backend: UInt32, at now: Instant) -> Bool { places[Int(backend)].speaksHTTP1Until <= now }

    mutating func noteHTTP1(_ backend: UInt32, at now: Instant) {
        places[Int(backend)].speaksHTTP1Until = now + HTTP2ConnectionPool.choiceTime
    }

    /// Returns the backend's connection at `index`, in the order in which they are filled, or nil past the last one.
    @inline(__always)
    func connection(_ index: Int, to backend: UInt32) -> ConnectionSlot? {
        let count = places[Int(backend)].connections.count
        return index < count ? places[Int(backend)].connections[index] : nil
    }

    func dialled(_ backend: UInt32) -> ConnectionSlot { places[Int(backend)].dialled }

    mutating func dial(_ slot: ConnectionSlot, to backend: UInt32) { places[Int(backend)].dialled = slot }

    /// Registers an established connection as available for new streams.
    mutating func add(_ slot: ConnectionSlot, to backend: UInt32) {
        remove(slot, of: backend)
        places[Int(backend)].connections.append(slot)
    }

    /// Stops assigning new streams to the connection.
    mutating func remove(_ slot: ConnectionSlot, of backend: UInt32) {
        if places[Int(backend)].dialled == slot { places[Int(backend)].dialled = .none }
        places[Int(backend)].connections.removeAll { $0 == slot }
    }

    /// Removes and returns one connection whose backend is no longer in the current routing table, or nil if there is
    /// none.
    mutating func takeForeign(
        from slab: borrowing Slab<BackendConnection, ConnectionSlot>, unlike pool: borrowing IdleConnectionPool
    ) -> ConnectionSlot? {
        for index in places.indices {
            for (place, slot) in places[index].connections.enumerated() where !pool.carries(slab[slot]) {
                places[index].connections.remove(at: place)
                return slot
            }
        }
        return nil
    }

    // MARK: - Queued streams

    mutating func wait(_ slot: ConnectionSlot, in slab: borrowing Slab<BackendConnection, ConnectionSlot>) {
        let stream = slab[slot]
        let index = Int(stream.pointee.backendID)
        stream.pointee.isQueued = true
        stream.pointee.older = places[index].last
        stream.pointee.newer = .none
        if places[index].last == .none {
            places[index].first = slot
        } else {
            let last = slab[places[index].last]
            last.pointee.newer = slot
        }
        places[index].last = slot
        places[index].waiting += 1
    }

    func waiting(_ backend: UInt32) -> Int { places[Int(backend)].waiting }

    mutating func callNext(_ backend: UInt32, in slab: borrowing Slab<BackendConnection, ConnectionSlot>) -> ConnectionSlot? {
        let first = places[Int(backend)].first
        if first == .none { return nil }
        leave(first, in: slab)
        return first
    }

    mutating func leave(_ slot: ConnectionSlot, in slab: borrowing Slab<BackendConnection, ConnectionSlot>) {
        let stream = slab[slot]
        guard stream.pointee.isQueued else { return }
        stream.pointee.isQueued = false
        let (older, newer) = (stream.pointee.older, stream.pointee.newer)
        let index = Int(stream.pointee.backendID)
        places[index].waiting -= 1
        if older == .none {
            places[index].first = newer
        } else {
            let neighbour = slab[older]
            neighbour.pointee.newer = newer
        }
        if newer == .none {
            places[index].last = older
        } else {
            let neighbour = slab[newer]
            neighbour.pointee.older = older
        }
    }
}
