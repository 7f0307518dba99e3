/// An inbound HTTP/2 flow-control window (RFC 9113 section 5.2). It is replenished only once half of it has been
/// consumed, which keeps WINDOW_UPDATE frames rare.
public struct ReceiveWindow {
    public static let defaultSize: Int32 = 65_535

    public private(set) var size: Int32
    private var available: Int32
    private var consumed: Int32 = 0

    public init(_ size: Int32 = defaultSize) { (self.size, available) = (size, size) }

    /// Charges received bytes to the window. Returns false if the peer has exceeded the window.
    @inline(__always)
    public mutating func receive(_ count: Int) -> Bool {
        guard count <= Int(available) else { return false }
        available -= Int32(count)
        return true
    }

    /// Records that received bytes were consumed, and returns the increment to send in a WINDOW_UPDATE, or 0 if none is
    /// due.
    ///
    /// - Parameter isShared: True for the connection window. Stalled streams may hold so much of it that the halfway
    ///   mark is never reached, so it is also replenished when it runs low.
    @inline(__always)
    public mutating func consume(_ count: Int, isShared: Bool = false) -> Int32 {
        consumed += Int32(count)
        guard consumed > 0, consumed >= size / 2 || isShared && consumed >= available else { return 0 }
        defer { consumed = 0 }
        available += consumed
        return consumed
    }

    /// Credits one byte before it is consumed, and returns the increment to send in a WINDOW_UPDATE.
    public mutating func advance() -> Int32 {
        consumed -= 1
        available += 1
        return 1
    }

    /// Enlarges the window and returns the increment to send in a WINDOW_UPDATE.
    public mutating func grow(to size: Int32) -> Int32 {
        let increment = size - self.size
        self.size = size
        available += increment
        return increment
    }

    /// Shrinks the window by keeping back `count` consumed bytes, which must not be passed to `consume`.
    public mutating func withhold(_ count: Int32) { size -= count }
}
