import HTTP
import Model
import Posix

extension Request {
    /// How long an HTTP/2 client that has its response may be silent. It may have given up, and wait for RST_STREAM.
    private static var streamStallTimeout: Nanoseconds { .seconds(3) }

    @inline(__always)
    var hasSuccessForBody: Bool { !exchange.request.framing.isEmpty && response.status / 100 == 2 }

    /// Whether the upload may continue after the response. A gRPC call ends with its status.
    func canFinishUpload(on connection: UnsafeMutablePointer<BackendConnection>) -> Bool {
        switch connection.pointee.wire {
        case .http1: !awaitsContinue
        case .http2Stream: !awaitsContinue && !isGRPC
        case .fastCGI: false
        }
    }

    /// Whether the response's head may leave the connection open for the rest of the body. curl stops its upload as soon
    /// as it has a response with `Connection: close`.
    @inline(__always)
    var mayInviteRestOfBody: Bool { !exchange.requestEnded && hasSuccessForBody && exchange.request.version == .http11 }

    /// Whether such a connection has to close after all, because the rest would be read as the next request.
    @inline(__always)
    var leavesBodyUnread: Bool { !exchange.requestEnded && !body.isRead && hasSuccessForBody }

    /// The reason that logs give for the finished request, whose client may have seen only a success.
    @inline(__always)
    var loggedFailure: LocalResponse? { exchange.failure ?? (body.isCut ? .incompleteRequest : nil) }

    /// Whether the request survives the client's FIN. A client that has its response may close while the end of its
    /// upload is still in the socket.
    var outlivesClient: Bool { isStartingScript || exchange.isFinishingUpload }

    /// - Parameter unsentBytes: The number of bytes that the engine holds for `connection`.
    func uploadProgress(on connection: UnsafeMutablePointer<BackendConnection>, unsentBytes: Int) -> UploadProgress {
        if connection.pointee.isSendBroken { return .lost }
        let hasBufferedRest: Bool = body.buffer.map { buffer in buffer.pointee.position < buffer.pointee.end } ?? false
        return !body.isRead || unsentBytes > 0 || hasBufferedRest ? .pending : .delivered
    }

    /// Whether an NTLM challenge waits for the upload. Forwarding it first would close both connections.
    func canDefer(
        _ challenge: UnsafeRawBufferPointer, on connection: UnsafeMutablePointer<BackendConnection>, unsentBytes: Int
    ) -> Bool {
        connection.pointee.owner != .none && challenge.count <= ReceiveBufferLayout.unreadCapacity
            && !awaitsContinue && uploadProgress(on: connection, unsentBytes: unsentBytes) == .pending
    }

    mutating func finishUploadFirst() {
        exchange.finishUploadFirst()
        // Nothing is left to buffer for a slow client.
        if timer == .slowClient { timer = .none }
    }

    /// Returns how long an exchange whose response is complete waits for its upload to progress. A backend may confirm a
    /// request before it reads the body, and would otherwise get only a part of it.
    ///
    /// If the backend takes no more, the rest of an invited body is discarded, because its client counts on the connection.
    mutating func uploadWait(_ progress: UploadProgress, unsentBytes: Int) -> Nanoseconds {
        guard response.buffer == nil, let upstream else { return .zero }
        body.isDiscarded = progress != .pending && body.isInvited && !body.isRead
        guard progress == .pending || body.isDiscarded else { return .zero }
        let awaitsStream: Bool = exchange.request.version == .http2 && !body.isRead && unsentBytes == 0
        return awaitsStream ? Self.streamStallTimeout : upstream.pointee.timeouts.idle
    }
}
