import HTTP
import Model
import Posix

/// The per-worker front end of the access log. Entries are pooled, so it allocates only when the number of requests in
/// flight reaches a new peak.
struct WorkerAccessLogger: ~Copyable {
    private let content: AccessLogContentSettings
    private let captures: AccessLogCaptureSet
    /// Chooses which successful requests are logged when the access log records only a percentage of them.
    private var random: RandomSource
    /// The queue to the writer thread, or nil if access logging is disabled.
    private let queue: AccessLogQueue?
    private var freeEntries: [UnsafeMutablePointer<AccessLogEntry>] = []
    private(set) var allocations = AllocationTracker()
    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: AccessLogOptions.maxLineBytes, alignment: 64)
    private var timestamp: AccessLogTimestamp

    private static let maxFreeEntries = 1024

    init(_ queue: AccessLogQueue?, _ content: AccessLogContentSettings, seed: UInt64) {
        self.queue = queue
        self.content = content
        captures = AccessLogCaptureSet(content)
        random = RandomSource(seed: seed)
        timestamp = AccessLogTimestamp(at: .zero, content.format)
        if queue != nil { freeEntries.reserveCapacity(WorkerAccessLogger.maxFreeEntries) }
    }

    deinit {
        for entry in freeEntries { entry.deallocate() }
        buffer.deallocate()
    }

    @inline(__always)
    var isEnabled: Bool { queue != nil }

    mutating func startEntry(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ trace: RequestTraceContext
    ) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = acquireEntry()
        entry.pointee.capture(head, of: source, fields, trace, content.format, captures)
        return entry
    }

    func recordConsumer(_ consumer: UnsafeRawBufferPointer, in entry: UnsafeMutablePointer<AccessLogEntry>) {
        if captures.contains(.consumer) { entry.pointee.capture(consumer: consumer, content.format) }
    }

    /// Starts the log entry for a request whose head could not be parsed. `source` may be empty.
    mutating func startMalformedEntry(_ source: UnsafeRawBufferPointer) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = acquireEntry()
        entry.pointee.captureMalformed(source, content.format)
        return entry
    }

    /// Writes the entry's log line unless sampling skips it, and releases the entry.
    mutating func finishEntry(_ entry: UnsafeMutablePointer<AccessLogEntry>, _ record: RequestRecord) {
        allocations.recordReleased(entry)
        if shouldLog(entry, record) { write(entry, record) }
        if freeEntries.count < WorkerAccessLogger.maxFreeEntries {
            freeEntries.append(entry)
        } else {
            entry.deallocate()
        }
    }

    @inline(__always)
    private mutating func shouldLog(_ entry: UnsafeMutablePointer<AccessLogEntry>, _ record: RequestRecord) -> Bool {
        content.successPercent >= 100 || record.hasFailed || !entry.pointee.isComplete
            || random.below(100) < UInt32(content.successPercent)
    }

    private mutating func write(_ entry: UnsafeMutablePointer<AccessLogEntry>, _ record: RequestRecord) {
        timestamp.advance(to: record.facts.endedAt, content.format)
        queue?.enqueue(AccessLogFormatter.write(entry.pointee, record, timestamp, content, into: buffer))
    }

    /// Writes the line of a TCP connection unless sampling skips it.
    mutating func write(_ entry: TCPLogEntry, now: Instant) {
        guard entry.reason != .closed || random.below(100) < UInt32(content.successPercent) else { return }
        timestamp.advance(to: now, content.format)
        var output = HeadWriter(buffer)
        entry.write(timestamp, content, to: &output)
        guard let written = output.bytes else { preconditionFailure("an entry's strings must fit in a log line") }
        queue?.enqueue(written)
    }

    private mutating func acquireEntry() -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = freeEntries.popLast() ?? AccessLogEntry.allocate()
        allocations.recordAcquired(entry)
        AccessLogEntry.reset(entry)
        return entry
    }
}
