package struct AccessLogOptions: Equatable, Sendable {
    package static let maxLineBytes = 12 << 10

    package enum Destination: Equatable, Sendable {
        /// The access log is appended to a file, which can be reopened on request for log rotation.
        case file(path: String)
        case standardOutput
    }

    package var destination: Destination
    package var content: AccessLogContentSettings
    /// The capacity of each worker's log queue, which must be a power of two. A line that does not fit is dropped and
    /// counted.
    package var queueBytes: Int

    package init(destination: Destination, content: AccessLogContentSettings, queueBytes: Int = 1 << 20) {
        precondition(queueBytes > 0 && queueBytes & (queueBytes - 1) == 0)
        self.destination = destination
        self.content = content
        self.queueBytes = queueBytes
    }
}

/// Selects which requests appear in the access log and what is logged about them.
package struct AccessLogContentSettings: Equatable, Sendable {
    package var format: AccessLogFormat
    /// The fields of a JSON log line, in order. The other formats have fixed fields.
    package var fields: [AccessLogField]
    /// The percentage of successful requests that are logged, from 0 to 100. Error responses and incomplete responses
    /// are always logged.
    package var successPercent: Int

    package init(
        format: AccessLogFormat, fields: [AccessLogField] = AccessLogField.allCases, successPercent: Int = 100
    ) {
        self.format = format
        self.fields = fields
        self.successPercent = successPercent
    }

    package static let standard = AccessLogContentSettings(format: .combined)
}

/// A field of a JSON access log line. The raw value is its name in the line and in the node configuration file.
package enum AccessLogField: String, Hashable, Sendable, CaseIterable {
    case time, client, request, host, status, bytes, complete, seconds, backend, hedged, referer, userAgent, requestId,
        traceId
    case route, upstream, cache, attempts, timing
    case grpcStatus, consumer, reason

    /// Whether the first releases had this field, so that their files may list it as part of the default.
    package var isOriginal: Bool { ![.route, .upstream, .cache, .attempts, .timing, .grpcStatus].contains(self) }
}

/// The optional parts of a request that an access log entry must capture for the configured format.
package struct AccessLogCaptureSet: OptionSet {
    package let rawValue: UInt8
    package static let host = AccessLogCaptureSet(rawValue: 1 << 0)
    package static let refererAndUserAgent = AccessLogCaptureSet(rawValue: 1 << 1)
    package static let requestAndTraceID = AccessLogCaptureSet(rawValue: 1 << 2)
    package static let consumer = AccessLogCaptureSet(rawValue: 1 << 3)

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package init(_ content: AccessLogContentSettings) {
        switch content.format {
        case .common: self = .consumer
        case .combined: self = [.refererAndUserAgent, .consumer]
        case .extended: self = [.refererAndUserAgent, .consumer, .requestAndTraceID]
        case .json:
            self = []
            if content.fields.contains(.host) { insert(.host) }
            if content.fields.contains(.referer) || content.fields.contains(.userAgent) { insert(.refererAndUserAgent) }
            if content.fields.contains(.requestId) || content.fields.contains(.traceId) { insert(.requestAndTraceID) }
            if content.fields.contains(.consumer) { insert(.consumer) }
        }
    }
}

/// The line format of the access log. The raw value is its name in configuration files.
package enum AccessLogFormat: String, Hashable, Sendable, CaseIterable {
    /// The Common Log Format, followed by the backend address and the request duration in seconds.
    case common
    /// The Combined Log Format (with Referer and User-Agent), followed by the backend address and the request duration
    /// in seconds.
    case combined
    /// The format `combined`, followed by named values that explain the request.
    case extended
    /// One JSON object per line.
    case json
}
