import HTTP
import Model
import Posix

/// The data that the access log needs of a request besides its `RequestRecord`. The entry is followed in memory by a
/// buffer of `textCapacity` bytes, which holds its strings in escaped form.
struct AccessLogEntry {
    static let textCapacity = 2432
    private static let lineLimit = 1024
    private static let hostLimit = 128
    private static let fieldLimit = 384
    private static let idLimit = 160
    private static let consumerLimit = 128

    private let base: UnsafeMutableRawPointer
    /// True if the response is complete and all of it has been handed to the kernel or is queued for sending.
    var isComplete = false
    /// The size of the response body without its framing, for both proxied and local responses. For a tunnel, it counts
    /// all bytes sent to the client.
    var bodyBytes: UInt64 = 0
    private(set) var requestLine = 0..<0
    private(set) var host = 0..<0
    private(set) var referer = 0..<0
    private(set) var userAgent = 0..<0
    private(set) var requestID = 0..<0
    private(set) var traceID = 0..<0
    private(set) var consumer = 0..<0
    private var end = 0

    private init(base: UnsafeMutableRawPointer) { self.base = base }

    static func allocate() -> UnsafeMutablePointer<AccessLogEntry> {
        let stride = MemoryLayout<AccessLogEntry>.stride
        let block = UnsafeMutableRawPointer.allocate(byteCount: stride + textCapacity, alignment: 64)
        return block.bindMemory(to: AccessLogEntry.self, capacity: 1)
    }

    /// Initializes a fresh entry in memory that came from `allocate`.
    static func reset(_ entry: UnsafeMutablePointer<AccessLogEntry>) {
        let texts = UnsafeMutableRawPointer(entry) + MemoryLayout<AccessLogEntry>.stride
        entry.initialize(to: AccessLogEntry(base: texts))
    }

    func text(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.count)
    }

    /// Copies the logged parts of a parsed request head into the access log entry. The logged path is the one that
    /// backends receive.
    mutating func capture(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ trace: RequestTraceContext, _ format: AccessLogFormat, _ captures: AccessLogCaptureSet
    ) {
        // Rebuild the request line from its parsed parts, starting with the end offset of the request target.
        let target = head.hasQuery ? head.query.end : head.isAsterisk ? head.methodName.end + 2 : head.path.end
        let start = end
        append(head.methodName.range, of: source, format, AccessLogEntry.lineLimit / 4)
        append(" ")
        if head.isAsterisk {
            append("*")
        } else {
            let path = head.path.start..<(head.hasQuery ? target : head.path.end)
            if head.hasQuery && head.query.start != head.path.end + 1 {
                // Removing dot segments left a gap between the path and the query in the request's buffer, so copy the
                // two into the log entry separately.
                append(head.path.range, of: source, format, AccessLogEntry.lineLimit / 2)
                append("?")
                append(head.query.range, of: source, format, AccessLogEntry.lineLimit / 4)
            } else {
                append(path, of: source, format, AccessLogEntry.lineLimit - AccessLogEntry.lineLimit / 4)
            }
        }
        switch head.traits.version {
        case .http10: append(" HTTP/1.0")
        case .http11: append(" HTTP/1.1")
        case .http2: append(" HTTP/2.0")
        }
        requestLine = start..<end
        maskCredentials(in: requestLine)
        if captures.contains(.host) {
            host = appendText(head.authority.range, of: source, format, AccessLogEntry.hostLimit)
        }
        if captures.contains(.refererAndUserAgent) { captureRefererAndUserAgent(head, source, fields, format) }
        if captures.contains(.requestAndTraceID) { captureIDs(trace, source, format) }
    }

    private mutating func captureIDs(
        _ trace: RequestTraceContext, _ source: UnsafeRawBufferPointer, _ format: AccessLogFormat
    ) {
        switch trace.requestID {
        case .untouched: break
        case .preserved(let id): requestID = appendText(id.range, of: source, format, AccessLogEntry.idLimit)
        case .generated(let number): requestID = appendText(number)
        }
        switch trace.context {
        case .none: break
        case .propagated(let id): traceID = appendText(id.range, of: source, format, AccessLogEntry.idLimit)
        case .generated(let number, _, _), .continued(let number, _, _): traceID = appendText(number)
        }
    }

    private mutating func appendText(_ id: TraceID) -> Range<Int> {
        var output = HeadWriter(UnsafeMutableRawBufferPointer(start: base + end, count: AccessLogEntry.idLimit))
        output.write(id)
        let start = end
        end += output.count ?? 0
        return start..<end
    }

    mutating func capture(consumer name: UnsafeRawBufferPointer, _ format: AccessLogFormat) {
        consumer = appendText(0..<name.count, of: name, format, AccessLogEntry.consumerLimit)
    }

    /// Copies the raw first line of a request whose head could not be parsed into the access log entry.
    mutating func captureMalformed(_ source: UnsafeRawBufferPointer, _ format: AccessLogFormat) {
        let count = source.firstIndex { $0 == .carriageReturn || $0 == .lineFeed } ?? source.count
        requestLine = appendText(0..<count, of: source, format, AccessLogEntry.lineLimit)
        maskCredentials(in: requestLine)
    }

    private func maskCredentials(in url: Range<Int>) {
        CredentialMask.overwrite(inURL: UnsafeMutableRawBufferPointer(mutating: text(url)))
    }

    private mutating func captureRefererAndUserAgent(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ format: AccessLogFormat
    ) {
        let bytes = source.bytes
        for index in 0..<head.fieldCount {
            let field = fields[index]
            if field.known != .unknown { continue }
            if referer.isEmpty, ByteScanner.matches(bytes, field.name, "referer") {
                referer = appendText(field.value.range, of: source, format, AccessLogEntry.fieldLimit)
                maskCredentials(in: referer)
            } else if userAgent.isEmpty, ByteScanner.matches(bytes, field.name, "user-agent") {
                userAgent = appendText(field.value.range, of: source, format, AccessLogEntry.fieldLimit)
            }
        }
    }

    private mutating func appendText(
        _ range: Range<Int>, of source: UnsafeRawBufferPointer, _ format: AccessLogFormat, _ limit: Int
    ) -> Range<Int> {
        let start = end
        append(range, of: source, format, limit)
        return start..<end
    }

    private mutating func append(
        _ range: Range<Int>, of source: UnsafeRawBufferPointer, _ format: AccessLogFormat, _ limit: Int
    ) {
        end += AccessLogEscaper.write(
            UnsafeRawBufferPointer(rebasing: source[range]), as: format,
            into: UnsafeMutableRawBufferPointer(start: base + end, count: limit))
    }

    private mutating func append(_ text: StaticString) {
        (base + end).copyMemory(from: text.utf8Start, byteCount: text.utf8CodeUnitCount)
        end += text.utf8CodeUnitCount
    }
}
