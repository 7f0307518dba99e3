/// An inbound HTTP/2 flow-control window (RFC 9113 section 5.2). It is replenished only once half of it has been
/// consumed, which keeps WINDOW_UPDATE frames rare.
package struct ReceiveWindow {
    package static let standard: Int32 = 65_535

    private(set) var size: Int32
    private var room: Int32
    private var used: Int32 = 0

    package init(_ size: Int32 = standard) { (self.size, room) = (size, size) }

    /// Charges received bytes to the window. Returns false if the peer has exceeded the window.
    @inline(__always)
    package mutating func receive(_ count: Int) -> Bool {
        guard count <= Int(room) else { return false }
        room -= Int32(count)
        return true
    }

    /// Records that received bytes were consumed, and returns the increment to send in a WINDOW_UPDATE, or 0 if none is
    /// due.
    ///
    /// - Parameter isShared: True for the connection window. Stalled streams may hold so much of it that the halfway
    ///   mark is never reached, so it is also replenished when it runs low.
    @inline(__always)
    package mutating func use(_ count: Int, isShared: Bool = false) -> Int32 {
        used += Int32(count)
        guard used > 0, used >= size / 2 || isShared && used >= room else { return 0 }
        defer { used = 0 }
        room += used
        return used
    }

    /// Enlarges the window and returns the increment to send in a WINDOW_UPDATE.
    mutating func grow(to size: Int32) -> Int32 {
        let more = size - self.size
        self.size = size
        room += more
        return more
    }
}
