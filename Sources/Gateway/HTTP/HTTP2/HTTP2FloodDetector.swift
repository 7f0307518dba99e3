import Posix

/// A kind of HTTP/2 traffic that is cheap for a client to send but costs the gateway work, and so can be used for
/// denial of service (RFC 9113 section 10.5).
public enum HTTP2FloodKind: Int, CaseIterable, Sendable {
    /// Requests that the client cancels with RST_STREAM.
    case resets
    /// A flood of header blocks that are split into excessively many CONTINUATION frames.
    case continuations
    case settings
    case pings
    /// DATA frames with no payload that do not end their stream.
    case emptyFrames
    /// Flow-control windows that are opened by only a few bytes at a time.
    case windows
    /// A flood of requests and frames that violate the protocol.
    case malformed

    /// The label for this kind of flood in logs and metrics.
    public var name: String {
        switch self {
        case .resets: "resets"
        case .continuations: "continuations"
        case .settings: "settings"
        case .pings: "pings"
        case .emptyFrames: "empty_frames"
        case .windows: "windows"
        case .malformed: "malformed"
        }
    }

    /// A phrase that completes "too many …" in a log message.
    public var explanation: String {
        switch self {
        case .resets: "cancelled requests"
        case .continuations: "CONTINUATION frames"
        case .settings: "SETTINGS frames"
        case .pings: "PING frames"
        case .emptyFrames: "empty DATA frames"
        case .windows: "tiny flow-control windows"
        case .malformed: "malformed requests"
        }
    }

    /// The allowed burst and the sustained rate per second for this kind of HTTP/2 flood. Legitimate clients that
    /// cancel unneeded requests, or that ping to measure the path while they receive, stay far below these limits.
    fileprivate var limit: (burst: Int32, perSecond: Int32) {
        switch self {
        case .resets: (2000, 500)
        case .continuations: (1, 1)
        case .settings: (100, 10)
        case .pings: (20_000, 5000)
        case .emptyFrames: (1000, 100)
        case .windows: (1000, 200)
        case .malformed: (200, 20)
        }
    }
}

/// Detects HTTP/2 floods on one client connection, with one leaky bucket for each `HTTP2FloodKind`.
public struct HTTP2FloodDetector {
    private var levels = InlineArray<7, Int32>(repeating: 0)
    private var drainedAt = Instant.zero

    public init() {}

    /// Counts one HTTP/2 frame or event towards the flood limit of its kind. Returns false if the client has exceeded
    /// that limit.
    public mutating func record(_ kind: HTTP2FloodKind, at now: Instant) -> Bool {
        let elapsedSeconds = (now - drainedAt).count / 1_000_000_000
        if elapsedSeconds > 0 { drain(by: Int32(min(elapsedSeconds, 10_000)), at: now) }
        levels[kind.rawValue] += 1
        return levels[kind.rawValue] <= kind.limit.burst
    }

    /// Whichever of SETTINGS and PING the client has recently sent more of. It labels the flood when too many unsent
    /// ACKs pile up.
    public var dominantAckedKind: HTTP2FloodKind {
        levels[HTTP2FloodKind.settings.rawValue] > levels[HTTP2FloodKind.pings.rawValue] ? .settings : .pings
    }

    private mutating func drain(by seconds: Int32, at now: Instant) {
        drainedAt = now
        for kind in HTTP2FloodKind.allCases {
            levels[kind.rawValue] = max(0, levels[kind.rawValue] - seconds * kind.limit.perSecond)
        }
    }
}
