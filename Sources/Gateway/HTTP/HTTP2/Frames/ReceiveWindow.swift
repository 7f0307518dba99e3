/// How much a peer may send, RFC 9113 section 5.2. It opens again when half of it was used, so that few frames have to say so.
package struct ReceiveWindow {
    package static let standard: Int32 = 65_535

    private(set) var size: Int32
    private var room: Int32
    private var used: Int32 = 0

    package init(_ size: Int32 = standard) { (self.size, room) = (size, size) }

    /// False when the peer may not send so much.
    @inline(__always)
    package mutating func receive(_ count: Int) -> Bool {
        guard count <= Int(room) else { return false }
        room -= Int32(count)
        return true
    }

    /// Bytes that came were used; by how much the window opens now, which the peer has to be told.
    /// - Parameter isShared: streams that stand still may hold so much of it that half of it is never used.
    @inline(__always)
    package mutating func use(_ count: Int, isShared: Bool = false) -> Int32 {
        used += Int32(count)
        guard used > 0, used >= size / 2 || isShared && used >= room else { return 0 }
        defer { used = 0 }
        room += used
        return used
    }

    /// The same for a larger window.
    mutating func grow(to size: Int32) -> Int32 {
        let more = size - self.size
        self.size = size
        room += more
        return more
    }
}
