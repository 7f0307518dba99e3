/// The `user_data` of an io_uring operation: operation << 60 | generation << 32 | index.
///
/// A slot's generation changes when it is closed, so completions for an earlier connection in the slot can be
/// recognized.
struct IOUringTag {
    enum Operation: UInt64 {
        /// An operation whose completion is ignored.
        case none
        case receive, batchedSend, send, pollInput, pollOutput, pollPeerClose, listener, wake
    }

    static let generationMask: UInt32 = 1 << 28 - 1
    static let none = IOUringTag(.none, 0, 0)

    let raw: UInt64

    @inline(__always)
    init(raw: UInt64) { self.raw = raw }

    @inline(__always)
    init(_ operation: Operation, _ index: UInt32, _ generation: UInt32) {
        raw = operation.rawValue << 60 | UInt64(generation & IOUringTag.generationMask) << 32 | UInt64(index)
    }

    @inline(__always)
    var operation: Operation { Operation(rawValue: raw >> 60) ?? .none }

    @inline(__always)
    var generation: UInt32 { UInt32(truncatingIfNeeded: raw >> 32) & IOUringTag.generationMask }

    @inline(__always)
    var index: UInt32 { UInt32(truncatingIfNeeded: raw) }
}
