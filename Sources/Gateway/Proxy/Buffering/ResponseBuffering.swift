import HTTP
import Model
import Posix

/// Whether a response is read from its backend while the client is not ready for it.
package enum ResponseBuffering: Equatable {
    case off
    /// The response is streamed until its client proves slow. Each byte that it takes extends the grace period.
    case ifSlow(graceEnd: Instant)
    case on

    /// A client that takes about 30 MB/s never proves slow.
    private static var gracePerByte: Nanoseconds { Nanoseconds(32) }
    /// Fast clients also lag for a moment on a busy node, where the disk would only add to the load.
    private static var httpGrace: Nanoseconds { .milliseconds(250) }
    /// A FastCGI server is known to have few processes.
    private static var fastCGIGrace: Nanoseconds { .milliseconds(50) }
    private static var minCheckInterval: Nanoseconds { .milliseconds(50) }
    private static var spaceCheckInterval: Nanoseconds { .seconds(1) }

    /// Decides for a response that has not arrived in one piece.
    @inline(never)
    init(
        _ request: UnsafeMutablePointer<Request>, from wire: BackendConnection.Wire, _ head: ResponseHead,
        _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, at now: Instant
    ) {
        let isAutomatic = request.pointee.plan?.pointee.buffersForSlowClients == true
        let isDuplex = request.pointee.isGRPC || !request.pointee.exchange.requestEnded
        if request.pointee.isBuffered(.bufferedResponses) {
            self = .on
        } else if isAutomatic, wire != .http2Stream, !isDuplex, !Self.isLiveStream(head, source, fields) {
            self = .ifSlow(graceEnd: now + (wire == .fastCGI ? Self.fastCGIGrace : Self.httpGrace))
        } else {
            self = .off
        }
    }

    /// Buffering a stream without an end frees no backend, and hides from it that the client falls behind.
    static func isLiveStream(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        for index in 0..<head.fieldCount {
            let name = fields[index].name
            let value = UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            if source.equalsIgnoringCase(name, "x-accel-buffering"), value.startsIgnoringCase(with: "no") {
                return true
            }
            guard source.equalsIgnoringCase(name, "content-type") else { continue }
            if value.startsIgnoringCase(with: "text/event-stream") { return true }
            if value.startsIgnoringCase(with: "multipart/x-mixed-replace") { return true }
        }
        return false
    }

    package enum Decision: Equatable {
        case keepStreaming
        case checkAgain(after: Nanoseconds)
        case startBuffering
    }

    /// Decides for a response that is paused or spliced.
    ///
    /// - Parameter hasSpace: Whether the node can store the rest of the response.
    package func decide(sentBytes: UInt64, awaitsClient: Bool, at now: Instant, hasSpace: () -> Bool) -> Decision {
        guard case .ifSlow(let graceEnd) = self else { return .keepStreaming }
        let slowAt = graceEnd + Self.gracePerByte * sentBytes
        if now < slowAt { return .checkAgain(after: slowAt - now) }
        guard awaitsClient else { return .checkAgain(after: Self.minCheckInterval) }
        return hasSpace() ? .startBuffering : .checkAgain(after: Self.spaceCheckInterval)
    }
}
