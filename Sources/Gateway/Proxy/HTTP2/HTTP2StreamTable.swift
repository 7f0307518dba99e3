/// A chained hash table of a worker's open HTTP/2 streams, keyed by connection and stream ID.
struct HTTP2StreamTable {
    private static let bits: UInt64 = 12

    private let firsts = UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Stream>?>.allocate(capacity: 1 << Int(bits))
    /// The multiplier is random, so that clients, which choose their stream IDs, cannot force hash collisions.
    private let factor = UInt64.random(in: 0 ... .max) | 1

    init() { firsts.initialize(repeating: nil, count: 1 << Int(Self.bits)) }

    func deallocate() { firsts.deallocate() }

    @inline(__always)
    private func place(_ id: Int32, _ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Int {
        let key = UInt64(UInt32(bitPattern: id)) | UInt64(carrier.pointee.slot.index) << 32
        return Int(truncatingIfNeeded: (key &* factor) >> (64 - Self.bits))
    }

    func insert(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        let place = place(channel.pointee.id, channel.pointee.carrier)
        channel.pointee.nextNeighbour = firsts[place]
        firsts[place] = channel
    }

    func remove(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        let place = place(channel.pointee.id, channel.pointee.carrier)
        if firsts[place] == channel {
            firsts[place] = channel.pointee.nextNeighbour
            return
        }
        var previous = firsts[place]
        while let one = previous, one.pointee.nextNeighbour != channel { previous = one.pointee.nextNeighbour }
        previous?.pointee.nextNeighbour = channel.pointee.nextNeighbour
    }

    @inline(__always)
    func find(_ id: Int32, on carrier: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<HTTP2Stream>? {
        var next = firsts[place(id, carrier)]
        while let channel = next, channel.pointee.id != id || channel.pointee.carrier != carrier {
            next = channel.pointee.nextNeighbour
        }
        return next
    }
}
