import Posix

/// A connection of HTTP/2, whose streams are what the worker sees.
struct Carrier {
    /// How far its end has come (RFC 9113 section 6.8).
    enum Phase {
        /// A backend was dialled, and has not said yet how many streams it takes.
        case greeting
        /// It has, and the worker is to be told.
        case greeted
        case open
        /// The peer was told to begin nothing new, and what it began before it knew is served.
        case warned
        /// The peer knows which stream was the last one.
        case leaving
        /// Nothing more is understood; the worker is to close it.
        case over
    }

    /// Data whose frame has begun.
    struct OpenData {
        var stream: Int32 = 0
        /// What is still to come.
        var count = 0
        var padding = 0
        var endsStream = false
    }

    /// A head whose fields are coming.
    struct OpenHead {
        /// 0 when there is none.
        var stream: Int32 = 0
        /// Nil: nobody wants it, but the fields that it has remembered have to be known.
        var channel: UnsafeMutablePointer<StreamChannel>?
        var rules = HeadRules(.request)
        var priority: StreamPriority?
        var endsStream = false
        var isMalformed = false
        var continuations = 0
    }

    let store: UnsafeMutablePointer<StreamStore>
    let slot: Slot
    /// The peer is a client.
    let isServing: Bool
    /// Of the longest head that is taken.
    let headBytes: Int
    /// The backend may choose HTTP/1.1.
    var isChoice = false
    /// Something came from the backend since that was last asked.
    var wasHeard = false
    /// The backend has said something of a request since it was last asked whether it is there.
    var hasSpoken = true
    var phase = Phase.open
    /// One side has said which stream is the last one: the connection ends with it.
    var isEnding = false
    var flood = FloodGuard()
    /// Why it ends, if that is a flood.
    var excess: FloodKind?
    /// The last piece of data was as small as a window left it.
    var wasCut = false
    /// The head that is being received.
    var head: UnsafeMutablePointer<StreamedRequest>?
    var firstStream: UnsafeMutablePointer<StreamChannel>?
    /// Linked in the list of those that have something to say.
    var isDirty = false
    var nextDirty: UnsafeMutablePointer<Carrier>?
    /// The engine has closed it, and its streams are still to be told.
    var isClosed = false

    // What comes.

    /// Frames are understood and sent: from when the peer is reached until one side has ended it.
    var isSpeaking = false
    /// Of the client's preface, what is still to come.
    var prefaceLeft = 0
    /// The first frame has come.
    var hasSettings = false
    var openData = OpenData()
    var openHead = OpenHead()
    /// The beginning of a frame, and of a field.
    var partFrame = HeldBytes.none
    var partField = HeldBytes.none
    var decoder = FieldDecoder()
    var window = ReceiveWindow()
    /// Of the streams that the peer began, the last one, and the last one that was taken.
    var lastStream: Int32 = 0
    var lastTaken: Int32 = 0
    /// The stream that a frame was last about.
    var recent: UnsafeMutablePointer<StreamChannel>?
    /// It reads no answers, and is not listened to until it does.
    var isHeldUp = false

    // What is sent.

    /// Frames that the engine does not have yet.
    var output = HeldBytes.none
    /// Answers among them that the peer has asked for by frames of its own.
    var repliesHeld = 0
    /// What the engine had before.
    var passedBytes: UInt64 = 0
    var encoder: FieldEncoder
    /// What the peer takes: data of all streams, and of a new one.
    var sendWindow: Int32 = ReceiveWindow.standard
    var streamWindow: Int32 = ReceiveWindow.standard
    /// How many streams it takes at once.
    var streamLimit: UInt32 = .max
    var nextStream: Int32 = 1
    /// Streams on which frames still go one way or the other.
    var openStreams = 0
    /// Of clients, how many there may be.
    var allowedStreams = 0
    /// Streams whose data waits for its turn, or for a window.
    var firstWaiting: UnsafeMutablePointer<StreamChannel>?
    var lastWaiting: UnsafeMutablePointer<StreamChannel>?
    /// What it can not be gone on with, found while something was written.
    var fault: StreamError?

    init(_ slot: Slot, isServing: Bool, headBytes: Int, store: UnsafeMutablePointer<StreamStore>) {
        self.slot = slot
        self.isServing = isServing
        self.headBytes = headBytes
        self.store = store
        encoder = FieldEncoder(isCompact: isServing)
    }
}
