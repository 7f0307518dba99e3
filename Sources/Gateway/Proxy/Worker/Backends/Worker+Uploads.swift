import HTTP
import Model
import Posix

/// Reports to `Exchange` how an upload fares once its backend has responded, and carries out the actions for it.
extension Worker where E: ~Copyable {
    private static var silentStreamTimeout: Nanoseconds { .seconds(3) }

    @inline(never)
    mutating func uploadProgress(_ request: UnsafeMutablePointer<Request>) -> UploadProgress {
        let slot: ConnectionSlot = request.pointee.backendConnection
        // The kernel may take only a part of a batched send.
        if request.pointee.exchange.requestEnded { engine.flushSends(slot) }
        if let progress = engine.watchUpload(on: slot) { return progress }
        if backendConnections[slot].pointee.isSendBroken { return .lost }
        let hasBufferedRest: Bool = request.pointee.body.buffer.map { $0.pointee.position < $0.pointee.end } ?? false
        return hasBufferedRest || engine.unsentBytes(slot) > 0 ? .blocked : .caughtUp
    }

    /// Returns the progress of an upload that `head` confirms and that can outlast it. A gRPC call ends with its status.
    @inline(__always)
    mutating func uploadProgress(at head: ResponseTraits, _ request: UnsafeMutablePointer<Request>) -> UploadProgress? {
        guard request.pointee.exchange.confirmsUpload(head), !request.pointee.isSubrequest else { return nil }
        let wire: BackendConnection.Wire = backendConnections[request.pointee.backendConnection].pointee.wire
        return wire == .http1 || wire == .http2Stream && !request.pointee.isGRPC ? uploadProgress(request) : nil
    }

    /// Call this last, because it may end the request.
    @inline(__always)
    mutating func reportUploadProgress(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.exchange.awaitsUpload { handleEvent(.uploadProgress(uploadProgress(request)), request) }
    }

    /// Reports an event that ends the response. The upload cannot outlast a closed backend or a buffered response.
    @inline(__always)
    mutating func handleResponseEnd(
        _ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>, isBackendClosed: Bool = false
    ) {
        if request.pointee.exchange.hasOvertakenUpload {
            handleEvent(.uploadProgress(uploadProgress(request)), request)
            if isBackendClosed || request.pointee.response.buffer != nil {
                handleEvent(.uploadProgress(.lost), request)
            }
        }
        handleEvent(event, request)
    }

    @inline(never)
    mutating func performForUpload(_ actions: ExchangeActions, _ request: UnsafeMutablePointer<Request>) {
        let slot: ConnectionSlot = request.pointee.backendConnection
        if actions.contains(.readRequestBody) {
            updateResponseTimer(slot, backendConnections[slot], request)
            continueRequestBody(request)
        }
        if actions.contains(.awaitUpload) {
            // Nothing is left to buffer for a slow client.
            if request.pointee.timer == .slowClient { request.pointee.timer = .none }
            let idle: Nanoseconds = request.pointee.upstream?.pointee.timeouts.idle ?? .zero
            setTimer(
                .uploadEnd, backend: slot,
                request.pointee.exchange.awaitsSilentStream ? Worker.silentStreamTimeout : idle)
        }
        if actions.contains(.resumeResponse) { engine.receive(slot, limit: ReceiveBufferLayout.unreadCapacity) }
    }

    /// Puts back an NTLM challenge that has overtaken the request's body, and returns whether it did.
    @inline(never)
    mutating func deferChallenge(_ bytes: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>) -> Bool {
        let slot: ConnectionSlot = request.pointee.backendConnection
        guard backendConnections[slot].pointee.owner != .none, bytes.count <= ReceiveBufferLayout.unreadCapacity,
            request.pointee.exchange.deferResponse(uploadProgress(request))
        else { return false }
        engine.unread(slot, bytes)
        return true
    }
}
