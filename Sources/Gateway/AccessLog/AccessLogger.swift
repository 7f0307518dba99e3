import Posix

/// The per-worker front end of the access log. Entries are pooled, so it allocates only when the number of requests in
/// flight reaches a new peak.
struct AccessLogger: ~Copyable {
    private let content: AccessLogContent
    private let parts: AccessLogCaptureSet
    /// Samples the successful requests that are logged.
    private var random: RandomSource
    /// The queue to the writer thread, or nil if access logging is disabled.
    private let queue: AccessLogQueue?
    private var free: [UnsafeMutablePointer<AccessLogEntry>] = []
    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: AccessLogFormatter.maximumBytes, alignment: 64)
    private var stamp: AccessLogTimestamp
    private var stampUntil = Instant.zero

    private static let spareEntries = 1024

    init(_ queue: AccessLogQueue?, _ content: AccessLogContent, seed: UInt64) {
        self.queue = queue
        self.content = content
        parts = AccessLogCaptureSet(content)
        random = RandomSource(seed: seed)
        stamp = AccessLogTimestamp(.now(), content.format)
        if queue != nil { free.reserveCapacity(AccessLogger.spareEntries) }
    }

    deinit {
        for entry in free { entry.deallocate() }
        buffer.deallocate()
    }

    @inline(__always)
    var isOn: Bool { queue != nil }

    mutating func begin(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ trace: RequestTrace,
        now: Instant
    ) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = takeEntry(now)
        entry.pointee.take(head, of: source, fields, trace, content.format, parts)
        return entry
    }

    func note(_ consumer: UnsafeRawBufferPointer, in entry: UnsafeMutablePointer<AccessLogEntry>) {
        if parts.contains(.consumer) { entry.pointee.take(consumer: consumer, content.format) }
    }

    /// Starts the log entry for a request whose head could not be parsed. `source` may be empty.
    mutating func beginRefused(
        _ source: UnsafeRawBufferPointer, now: Instant
    ) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = takeEntry(now)
        entry.pointee.takeRefused(source, content.format)
        return entry
    }

    /// Writes the entry's log line unless sampling skips it, and releases the entry.
    mutating func end(_ entry: UnsafeMutablePointer<AccessLogEntry>, client: IPAddress, now: Instant) {
        if isWanted(entry) { write(entry, client: client, now: now) }
        if free.count < AccessLogger.spareEntries { free.append(entry) } else { entry.deallocate() }
    }

    @inline(__always)
    private mutating func isWanted(_ entry: UnsafeMutablePointer<AccessLogEntry>) -> Bool {
        content.successPercent >= 100 || entry.pointee.status >= 400 || !entry.pointee.isComplete
            || random.below(100) < UInt32(content.successPercent)
    }

    private mutating func write(
        _ entry: UnsafeMutablePointer<AccessLogEntry>, client: IPAddress, now: Instant
    ) {
        if now >= stampUntil {
            stamp = AccessLogTimestamp(.now(), content.format)
            stampUntil = now + .seconds(1)
        }
        let line = AccessLogFormatter.write(
            entry.pointee, client: client, duration: now - entry.pointee.startedAt, stamp, content, into: buffer)
        queue?.put(line)
    }

    private mutating func takeEntry(_ now: Instant) -> UnsafeMutablePointer<AccessLogEntry> {
        let entry = free.popLast() ?? AccessLogEntry.allocate()
        AccessLogEntry.reset(entry, startedAt: now)
        return entry
    }
}
