import HTTP
import Model
import Posix

extension Worker where E: ~Copyable {
    /// Puts back an NTLM challenge or the end of a 2xx response that has overtaken the request's body, and returns whether
    /// it did. Forwarding it now would close both connections, and cut the upload.
    @inline(never)
    mutating func deferEarlyResponse(
        _ head: ResponseHead?, _ bytes: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        let slot = request.pointee.backendConnection
        let connection = backendConnections[slot]
        let isSending =
            !request.pointee.body.isRead || engine.unsentBytes(slot) > 0
            || request.pointee.body.buffer.map { $0.pointee.position < $0.pointee.end } == true
        guard isSending, !request.pointee.awaitsContinue,
            connection.pointee.canDefer(head, bytes, scratch: scratch.lines)
        else { return false }
        connection.pointee.isResponseDeferred = true
        if let limit = connection.pointee.uploadStallTimeout { setTimer(.stalledUpload, backend: slot, limit) }
        engine.unread(slot, bytes)
        return true
    }

    /// Reads a deferred response again if sending the request may have ended.
    @inline(never)
    mutating func resumeDeferredResponse(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        guard connection.pointee.state == .serving,
            connection.pointee.isSendBroken || requests[connection.pointee.request].pointee.body.isRead
        else { return }
        connection.pointee.isResponseDeferred = false
        engine.receive(slot, limit: ReceiveBufferLayout.unreadCapacity)
    }
}
