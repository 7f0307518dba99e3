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
    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: AccessLogOptions.maxLineBytes, alignment: 64)
    private var timestamp: AccessLogTimestamp
    private var timestampExpiry = Instant.zero

    private static let maxFreeEntries = 1024

    init(_ queue: AccessLogQueue?, _ content: AccessLogContentSettings, seed: UInt64) {
        self.queue = queue
        self.content = content
        captures = AccessLogCaptureSet(content)
        random = RandomSource(seed: seed)
        timestamp = AccessLogTimestamp(.now(), content.format)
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
        _ trace: RequestTraceContext,
        now: Instant
    ) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = acquireEntry(now)
        entry.pointee.capture(head, of: source, fields, trace, content.format, captures)
        return entry
    }

    func recordConsumer(_ consumer: UnsafeRawBufferPointer, in entry: UnsafeMutablePointer<AccessLogEntry>) {
        if captures.contains(.consumer) { entry.pointee.capture(consumer: consumer, content.format) }
    }

    /// Starts the log entry for a request whose head could not be parsed. `source` may be empty.
    mutating func startMalformedEntry(
        _ source: UnsafeRawBufferPointer, now: Instant
    ) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = acquireEntry(now)
        entry.pointee.captureMalformed(source, content.format)
        return entry
    }

    /// Writes the entry's log line unless sampling skips it, and releases the entry.
    mutating func finishEntry(_ entry: UnsafeMutablePointer<AccessLogEntry>, client: IPAddress, now: Instant) {
        if shouldLog(entry) { write(entry, client: client, now: now) }
        if freeEntries.count < WorkerAccessLogger.maxFreeEntries {
            freeEntries.append(entry)
        } else {
            entry.deallocate()
        }
    }

    @inline(__always)
    private mutating func shouldLog(_ entry: UnsafeMutablePointer<AccessLogEntry>) -> Bool {
        content.successPercent >= 100 || entry.pointee.status >= 400 || !entry.pointee.isComplete
            || entry.pointee.grpcStatus ?? .ok != .ok || random.below(100) < UInt32(content.successPercent)
    }

    private mutating func write(
        _ entry: UnsafeMutablePointer<AccessLogEntry>, client: IPAddress, now: Instant
    ) {
        refreshTimestamp(at: now)
        let line = AccessLogFormatter.write(
            entry.pointee, client: client, duration: now - entry.pointee.startedAt, timestamp, content, into: buffer)
        queue?.enqueue(line)
    }

    /// Writes the line of a TCP connection unless sampling skips it.
    mutating func write(_ entry: TCPLogEntry, now: Instant) {
        guard entry.reason != .closed || random.below(100) < UInt32(content.successPercent) else { return }
        refreshTimestamp(at: now)
        var output = HeadWriter(buffer)
        entry.write(timestamp, content, to: &output)
        guard let count = output.count else { preconditionFailure("an entry's strings must fit in a log line") }
        queue?.enqueue(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    }

    private mutating func refreshTimestamp(at now: Instant) {
        if now < timestampExpiry { return }
        timestamp = AccessLogTimestamp(.now(), content.format)
        timestampExpiry = now + .seconds(1)
    }

    private mutating func acquireEntry(_ now: Instant) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = freeEntries.popLast() ?? AccessLogEntry.allocate()
        AccessLogEntry.reset(entry, startedAt: now)
        return entry
    }
}
