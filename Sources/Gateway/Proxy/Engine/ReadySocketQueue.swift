/// A FIFO queue of the connections that can make progress without a new I/O event, linked intrusively through their
/// `EngineSocketState`s.
struct ReadySocketQueue {
    private static let end = UInt32.max
    private var first = end
    private var last = end

    @inline(__always)
    var isEmpty: Bool { first == ReadySocketQueue.end }

    @inline(__always)
    mutating func append(_ index: UInt32, _ channels: UnsafeMutablePointer<EngineSocketState>) {
        channels[Int(index)].nextReady = ReadySocketQueue.end
        if isEmpty { first = index } else { channels[Int(last)].nextReady = index }
        last = index
    }

    @inline(__always)
    mutating func popFirst(_ channels: UnsafeMutablePointer<EngineSocketState>) -> UInt32? {
        if isEmpty { return nil }
        let index = first
        first = channels[Int(index)].nextReady
        channels[Int(index)].flags.remove(.queued)
        return index
    }
}
