import HTTP
import Model
import Posix

extension Worker where E: ~Copyable {
    /// Handles a response whose last byte has been forwarded. A success that has overtaken the upload lets that finish.
    @inline(__always)
    mutating func handleResponseEnd(_ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, isClean: Bool) {
        guard request.pointee.hasSuccessForBody, uploadWait(slot, request) > .zero else {
            return handleEvent(.responseEnd(isClean: isClean), request)
        }
        request.pointee.finishUploadFirst()
        updateResponseTimer(slot, backendConnections[slot], request)
        if request.pointee.body.isDiscarded { continueRequestBody(request) }
    }

    @inline(never)
    mutating func uploadWait(_ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>) -> Nanoseconds {
        // The kernel may take only a part of a batched send.
        if request.pointee.body.isRead { engine.flushSends(slot) }
        let progress: UploadProgress = uploadProgress(slot, request)
        return request.pointee.uploadWait(progress, unsentBytes: engine.unsentBytes(slot))
    }

    @inline(never)
    mutating func uploadProgress(_ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>) -> UploadProgress {
        guard request.pointee.canFinishUpload(on: backendConnections[slot]) else { return .refused }
        if let progress = engine.watchUpload(on: slot) { return progress }
        return request.pointee.uploadProgress(on: backendConnections[slot], unsentBytes: engine.unsentBytes(slot))
    }

    /// Puts back an NTLM challenge that has overtaken the request's body, and returns whether it did.
    @inline(never)
    mutating func deferChallenge(_ bytes: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>) -> Bool {
        let slot = request.pointee.backendConnection
        let connection = backendConnections[slot]
        if !request.pointee.canDefer(bytes, on: connection, unsentBytes: engine.unsentBytes(slot)) { return false }
        connection.pointee.isResponseDeferred = true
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
