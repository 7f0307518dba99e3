import Posix

/// The request ID and the W3C trace context that are sent to the backend with a request.
package struct RequestTrace {
    package enum RequestIDSource: Equatable {
        /// Request IDs are disabled, so the client's field is forwarded like any other.
        case untouched
        /// The client's request ID is forwarded.
        case kept(ByteSlice)
        /// A newly generated ID replaces any request ID that the client sent.
        case made(TraceID)
    }

    /// Where the forwarded W3C trace context (https://www.w3.org/TR/trace-context/) comes from.
    package enum TraceContextSource {
        /// Neither `traceparent` nor `tracestate` is forwarded.
        case none
        /// `traceparent` and `tracestate` are forwarded unchanged. The slice is the trace ID.
        case passed(ByteSlice)
        /// The gateway starts a new trace, whose first span is the request to the backend.
        case made(trace: TraceID, span: UInt64, isSampled: Bool)
    }

    package var identity: RequestIDSource
    package var context: TraceContextSource
    /// The name of the request ID field, or nil if request IDs are disabled.
    var field: RequestIDField?
    var addsVia = false

    /// Adds nothing to a request and forwards its fields unchanged, except that the trace context fields are dropped.
    package static var none: RequestTrace { RequestTrace(identity: .untouched, context: .none, field: nil) }

    /// Chooses the request ID and the trace context for the request that was parsed into `head` and `fields`.
    ///
    /// - Parameter isTrusted: True if the request came from a trusted proxy.
    @inline(__always)
    static func decide(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable,
        _ settings: TracingRules,
        isTrusted: Bool, _ random: inout TraceIDGenerator
    ) -> RequestTrace {
        let identity = identity(head, source, fields, settings, isTrusted, &random)
        return RequestTrace(
            identity: identity, context: context(head, source, fields, settings, isTrusted, identity, &random),
            field: identity == .untouched ? nil : settings.field, addsVia: settings.addsVia)
    }

    @inline(__always)
    private static func identity(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ settings: TracingRules,
        _ isTrusted: Bool, _ random: inout TraceIDGenerator
    ) -> RequestIDSource {
        switch settings.requestID {
        case .off: return .untouched
        case .create where !isTrusted: break
        case .create, .keep:
            if let given = settings.field.given(in: head, source, fields) { return .kept(given) }
        }
        return .made(random.number())
    }

    @inline(__always)
    private static func context(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ settings: TracingRules,
        _ isTrusted: Bool, _ identity: RequestIDSource, _ random: inout TraceIDGenerator
    ) -> TraceContextSource {
        let believes: Bool
        switch settings.traceparent {
        case .pass, .create: believes = true
        case .restart: believes = isTrusted
        }
        if believes, head.hasTraceFields, let trace = TraceparentParser.find(head, source, fields) { return .passed(trace) }
        switch settings.traceparent {
        case .pass: return .none
        case .create, .restart:
            var number = TraceID(high: 0, low: 0)
            // Reuse the request ID as the trace ID, so that one value finds the request in all logs.
            if case .made(let made) = identity { number = made } else { number = random.number() }
            return .made(trace: number, span: random.span(), isSampled: random.draws(percent: settings.sampledPercent))
        }
    }

    @inline(__always)
    var passesContext: Bool {
        switch context {
        case .passed: true
        case .none, .made: false
        }
    }

    /// Returns whether the given client field holds the request ID that is being preserved.
    @inline(__always)
    func keeps(_ other: HeaderField) -> Bool { identity == .kept(other.value) }

    /// Returns whether the given client field must be dropped in favor of the generated request ID.
    @inline(__always)
    func replaces(_ other: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        guard case .made = identity, let field else { return false }
        return field.matches(source, other.name)
    }

    /// Writes the request ID and `traceparent` fields if the gateway generated them.
    @inline(__always)
    func write(to output: inout HeadWriter) {
        if case .made(let number) = identity, let field {
            output.write(field.line)
            output.write(number)
            output.write("\r\n")
        }
        if case .made(let trace, let span, let isSampled) = context {
            output.write("traceparent: 00-")
            output.write(trace)
            output.write(UInt8(ascii: "-"))
            output.write(hexadecimal: span)
            output.write(isSampled ? "-01\r\n" : "-00\r\n")
        }
    }
}

/// A non-zero 128-bit trace ID or request ID, which is written as 32 hexadecimal digits.
package struct TraceID: Equatable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}

/// Generates a worker's trace IDs and span IDs. It uses two random generators so that an ID has 128 random bits. The
/// IDs are unique, but not secret.
struct TraceIDGenerator {
    private var high: RandomSource
    private var low: RandomSource

    init(highSeed: UInt64, lowSeed: UInt64) {
        high = RandomSource(seed: highSeed)
        low = RandomSource(seed: lowSeed)
    }

    @inline(__always)
    mutating func number() -> TraceID {
        let high = high.next()
        let low = low.next()
        return TraceID(high: high, low: high | low == 0 ? 1 : low)
    }

    /// Returns a random span ID, which is never zero.
    @inline(__always)
    mutating func span() -> UInt64 {
        let span = low.next()
        return span == 0 ? 1 : span
    }

    @inline(__always)
    mutating func draws(percent: UInt32) -> Bool { percent >= 100 || high.below(100) < percent }
}
