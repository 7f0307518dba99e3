/// A chained hash table of a worker's open HTTP/2 streams, keyed by connection and stream ID.
struct HTTP2StreamTable {
    private static let bucketBits: UInt64 = 12

    private let buckets = UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Stream>?>.allocate(
        capacity: 1 << Int(bucketBits))
    /// The multiplier is random, so that clients, which choose their stream IDs, cannot force hash collisions.
    private let hashMultiplier = UInt64.random(in: 0 ... .max) | 1

    init() { buckets.initialize(repeating: nil, count: 1 << Int(Self.bucketBits)) }

    func deallocate() { buckets.deallocate() }

    @inline(__always)
    private func bucketIndex(_ id: Int32, _ connection: UnsafeMutablePointer<HTTP2Connection>) -> Int {
        let key = UInt64(UInt32(bitPattern: id)) | UInt64(connection.pointee.slot.index) << 32
        return Int(truncatingIfNeeded: (key &* hashMultiplier) >> (64 - Self.bucketBits))
    }

    func insert(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        let bucket = bucketIndex(stream.pointee.id, stream.pointee.connection)
        stream.pointee.nextInBucket = buckets[bucket]
        buckets[bucket] = stream
    }

    func remove(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        let bucket = bucketIndex(stream.pointee.id, stream.pointee.connection)
        if buckets[bucket] == stream {
            buckets[bucket] = stream.pointee.nextInBucket
            return
        }
        var previous = buckets[bucket]
        while let current = previous, current.pointee.nextInBucket != stream { previous = current.pointee.nextInBucket }
        previous?.pointee.nextInBucket = stream.pointee.nextInBucket
    }

    @inline(__always)
    func find(_ id: Int32, on connection: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<HTTP2Stream>? {
        var next = buckets[bucketIndex(id, connection)]
        while let stream = next, stream.pointee.id != id || stream.pointee.connection != connection {
            next = stream.pointee.nextInBucket
        }
        return next
    }
}
