import HTTP
import Model
import Posix

/// The features of an HTTP/2 response that HTTP/1.1 lacks: trailers of any name and size, and the failure
/// of one stream.
extension Worker where E: ~Copyable {
    /// Decodes the next bytes of a response body in place.
    @inline(__always)
    func decodeResponseBody(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ bytes: UnsafeMutableRawBufferPointer
    ) throws(HTTPError) -> BodyDecodeResult {
        guard connection.pointee.isStream, var result = engine.decodeBody(slot, bytes) else {
            var result = try connection.pointee.body.decode(bytes)
            if connection.pointee.fastCGI.isEnded, connection.pointee.body.isUntilClose { result.isComplete = true }
            return result
        }
        // A gRPC client never merges trailers into the head, so any name is safe in a call's trailing metadata.
        let request = requests[connection.pointee.request]
        if !result.trailer.isEmpty, !request.pointee.isGRPC || request.pointee.exchange.request.version != .http2 {
            result.trailer = TrailerSection.dropHeadFields(from: result.trailer, of: bytes)
        }
        return result
    }

    /// Handles a stream error, which leaves the HTTP/2 connection open. The request may be the cause.
    @inline(never)
    mutating func handleStreamFailure(_ failure: HTTP2Stream.Failure, _ stream: UnsafeMutablePointer<BackendConnection>)
    {
        let request = requests[stream.pointee.request]
        if request.pointee.exchange.isTunnel { return handleEvent(.backendLost(.possiblyReceived), request) }
        switch failure {
        case .headerListTooLarge: handleEvent(.invalidRequest(.headTooLarge), request)
        case .malformed(let error):
            logFailure(.invalidResponse(error), of: request)
            if stream.pointee.hasResponded || !tryFailover(after: .malformedResponse(error), request) {
                handleEvent(.invalidResponse(error), request)
            }
        case .reset(.http11Required) where !stream.pointee.hasResponded && request.pointee.canUseHTTP1:
            http2Pool.recordHTTP1Required(stream.pointee.backendID, at: now)
            if failOverToHedge(request) { return }
            request.pointee.attempts.recordStaleConnection(cost: .none)
            handleEvent(.backendEOF(.unsent), request)
        case .reset(let code):
            let isServerError: Bool = code == .internalError && !stream.pointee.hasResponded
            isServerError ? recordFailure(.streamReset(code), of: request) : logFailure(.streamReset(code), of: request)
            if !stream.pointee.hasResponded {
                if failOverToHedge(request) { return }
                request.pointee.attempts.recordBackendFault(cost: .due, at: now)
            }
            perform(request.pointee.exchange.handleStreamReset(code), request)
        }
    }

    mutating func logFailure(_ failure: PassiveHealthFailure, of request: UnsafeMutablePointer<Request>) {
        request.pointee.history.noteFailure(failure, &buffers)
        scheduler.health.logFailure(
            failure, of: request.pointee.attempts.current, in: request.pointee.attempts, at: now)
    }
}
