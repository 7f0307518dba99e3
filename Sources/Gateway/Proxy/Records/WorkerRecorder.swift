import HTTP
import Posix
import Synchronization

/// Passes the records of one worker's requests to `RecentRequests` and to the `SpanExporter`.
struct WorkerRecorder: ~Copyable {
    /// The objects that outlive the worker and receive its records.
    struct Outputs: Sendable {
        let recent: RecentRequests
        let spans: SpanExporter
    }

    private let outputs: Outputs
    /// The worker's own queues. The worker that serves other nodes' cache fetches has none.
    private let shard: RecentRequests.Shard?
    private let spans: SpanExporter.Inbox?
    private let followedUntil: UnsafeMutablePointer<Atomic<UInt64>>
    private let texts: UnsafeMutableRawPointer
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: RequestRecord.maxEncodedBytes, alignment: 64)

    /// - Parameter capacity: The number of the worker's request slots.
    init(_ outputs: Outputs, worker: Int, capacity: Int) {
        self.outputs = outputs
        let servesClients = worker < outputs.recent.shards.count
        shard = servesClients ? outputs.recent.shards[worker] : nil
        spans = servesClients ? outputs.spans.inboxes[worker] : nil
        followedUntil = outputs.recent.followedUntil
        texts = .allocate(byteCount: capacity * RequestHistory.textCapacity, alignment: 64)
    }

    deinit {
        texts.deallocate()
        buffer.deallocate()
    }

    /// The space in which the request in `slot` keeps the parts of its head that a record needs.
    @inline(__always)
    func textBuffer(of slot: RequestSlot) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: texts + Int(slot.index) &* RequestHistory.textCapacity, count: RequestHistory.textCapacity)
    }

    @inline(__always)
    func hasFollowers(at now: Instant) -> Bool { now.nanoseconds < followedUntil.pointee.load(ordering: .relaxed) }

    /// - Parameter credentials: The query parameters in which the request's route accepts credentials.
    func submit(_ record: RequestRecord, redacting credentials: EmbeddedCredentials? = nil) {
        let isKept = record.hasFailed || hasFollowers(at: record.facts.endedAt) && shard?.isFollowed(record) == true
        guard isKept || record.facts.span.isRecorded else { return }
        credentials?.redact(query: record.query)
        guard let bytes = record.encoded(into: buffer) else { return }
        if isKept { shard?.append(record, encodedAs: bytes) }
        if record.facts.span.isRecorded { spans?.append(bytes, spanCount: record.spanCount) }
    }
}
