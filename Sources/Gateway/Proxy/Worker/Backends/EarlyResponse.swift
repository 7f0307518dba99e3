import HTTP
import Model
import Posix

extension Request {
    /// How long an upload may make no progress once its response is complete.
    private static var uploadStallTimeout: Nanoseconds { .seconds(3) }

    @inline(__always)
    var hasSuccessForBody: Bool { !exchange.request.framing.isEmpty && response.status / 100 == 2 }

    /// Whether the backend lacks a part of the body that it can still get.
    ///
    /// - Parameter unsentBytes: The number of bytes that the engine holds for `connection`.
    private func isUploading(to connection: UnsafeMutablePointer<BackendConnection>, unsentBytes: Int) -> Bool {
        let hasBufferedRest: Bool = body.buffer.map { buffer in buffer.pointee.position < buffer.pointee.end } ?? false
        return (!body.isRead || unsentBytes > 0 || hasBufferedRest) && !awaitsContinue
            && !connection.pointee.isSendBroken
    }

    /// Whether an NTLM challenge waits for the upload. Forwarding it first would close both connections.
    func canDefer(
        _ challenge: UnsafeRawBufferPointer, on connection: UnsafeMutablePointer<BackendConnection>, unsentBytes: Int
    ) -> Bool {
        connection.pointee.owner != .none && challenge.count <= ReceiveBufferLayout.unreadCapacity
            && isUploading(to: connection, unsentBytes: unsentBytes)
    }

    mutating func finishUploadFirst() {
        exchange.finishUploadFirst()
        // Nothing is left to buffer for a slow client.
        if timer == .slowClient { timer = .none }
    }

    /// Returns how long an exchange whose response is complete waits for the upload to progress. A backend may confirm a
    /// request before it reads the body, and would otherwise get only a part of it.
    func uploadWait(on connection: UnsafeMutablePointer<BackendConnection>, unsentBytes: Int) -> Nanoseconds {
        let isHTTP1: Bool = !connection.pointee.isStream && connection.pointee.wire != .fastCGI
        let waits: Bool = isHTTP1 && response.buffer == nil && isUploading(to: connection, unsentBytes: unsentBytes)
        return waits ? Self.uploadStallTimeout : .zero
    }
}
