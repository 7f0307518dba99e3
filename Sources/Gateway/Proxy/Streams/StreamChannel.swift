/// One stream of HTTP/2, which its worker takes for a connection of HTTP/1.1 with one request on it.
struct StreamChannel {
    struct Flags: OptionSet {
        let rawValue: UInt32
        /// Linked in the list of those that have something to tell.
        static let queued = Flags(rawValue: 1 << 0)
        static let wantsReceive = Flags(rawValue: 1 << 1)
        /// The receive is to wait for bytes that were not seen yet.
        static let wantsMore = Flags(rawValue: 1 << 2)
        /// The peer has sent all that it has to send.
        static let inputEnded = Flags(rawValue: 1 << 3)
        /// The worker knows that.
        static let endTold = Flags(rawValue: 1 << 4)
        /// No frame of it goes either way any more.
        static let gone = Flags(rawValue: 1 << 5)
        /// It ended before its worker was done with it.
        static let lost = Flags(rawValue: 1 << 6)
        static let lossTold = Flags(rawValue: 1 << 7)
        /// The worker waits until its bytes are on their way.
        static let awaitsSent = Flags(rawValue: 1 << 8)
        /// The worker has sent all that it has to send.
        static let outputEnded = Flags(rawValue: 1 << 9)
        /// Linked in its carrier's list of those that have something to send.
        static let waiting = Flags(rawValue: 1 << 10)
        /// The worker is done with it.
        static let closing = Flags(rawValue: 1 << 11)
        /// To be told as closed.
        static let closed = Flags(rawValue: 1 << 12)
        /// The frame that ends this side was sent.
        static let endSent = Flags(rawValue: 1 << 13)
        /// To be told that its bytes are on their way.
        static let sent = Flags(rawValue: 1 << 14)
        /// To a backend: to be told as connected.
        static let opened = Flags(rawValue: 1 << 15)
        /// The backend has done nothing of the request.
        static let unseen = Flags(rawValue: 1 << 16)
    }

    /// To which that of a client's stream grows.
    static let longestWindow: Int32 = 1 << 20

    let carrier: UnsafeMutablePointer<Carrier>
    /// Of a stream to a backend, once it is known.
    var id: Int32
    /// None until a worker has given it one.
    var slot = Slot.none
    var flags: Flags = []
    var form = StreamedRequest.Form()
    /// Of a WebSocket.
    var key: WebSocketKey?

    // Towards the worker.

    /// The head.
    var text = HeldBytes.none
    var data = HeldBytes.none
    var inputTrailer = HeldBytes.none
    /// Bytes that the worker put back.
    var unread = HeldBytes.none
    /// Of a backend.
    var answer = BackendAnswer()
    var receiveLimit = 0
    /// How much the peer may send before the worker asks for more, and how much of that it has used since this last grew.
    var window: ReceiveWindow
    var used: Int32 = 0
    /// Of the body, as the head states it, what is still to come.
    var restLength: UInt64?
    /// Bytes of data that the worker has, and for which the window was not opened again.
    var taken = 0

    // Towards the peer.

    var reply = ReplyBody.unbegun
    var output = HeldBytes.none
    /// The end of what is to be sent, which still lies where the worker has it.
    var direct = UnsafeRawBufferPointer.empty
    var outputTrailer = HeldBytes.none
    /// How much of it the peer takes. A change of its settings can leave less than nothing.
    var sendWindow: Int32
    var priority = StreamPriority()
    /// How much was written on the connection before its request.
    var requestStart: UInt64 = 0
    /// The turn in which the oldest bytes of the output were sent.
    var sentInTurn: UInt64 = 0

    // Of lists.

    var nextReady: UnsafeMutablePointer<StreamChannel>?
    var previous: UnsafeMutablePointer<StreamChannel>?
    var next: UnsafeMutablePointer<StreamChannel>?
    var previousWaiting: UnsafeMutablePointer<StreamChannel>?
    var nextWaiting: UnsafeMutablePointer<StreamChannel>?
    /// Of those that are found at the same place.
    var nextNeighbour: UnsafeMutablePointer<StreamChannel>?

    init(_ id: Int32, on carrier: UnsafeMutablePointer<Carrier>) {
        self.id = id
        self.carrier = carrier
        window = ReceiveWindow(carrier.pointee.isServing ? ReceiveWindow.standard : DiallingSession.streamWindow)
        sendWindow = carrier.pointee.streamWindow
    }

    /// Something that the worker has not seen yet.
    @inline(__always)
    var hasNews: Bool {
        if !text.isEmpty || !data.isEmpty { return true }
        return flags.contains(.inputEnded) && !flags.contains(.endTold) && (form.isChunked || form.isTunnel)
    }

    @inline(__always)
    var canReceive: Bool {
        guard flags.contains(.wantsReceive) else { return false }
        return hasNews || !flags.contains(.wantsMore) && !unread.isEmpty
    }

    @inline(__always)
    var outputCount: Int { Int(output.count) + direct.count }

    /// Data, or an end, that is not in a frame yet.
    @inline(__always)
    var hasOutput: Bool {
        flags.isDisjoint(with: [.gone, .endSent]) && (outputCount > 0 || flags.contains(.outputEnded))
    }
}
