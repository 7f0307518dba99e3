import HTTP
import Model
import Posix

/// Tunnels, which relay bytes in both directions after a protocol upgrade (RFC 9110 section 7.8).
extension Worker where E: ~Copyable {
    /// Sends the 101 response head and any bytes that followed it, and starts relaying in both directions.
    mutating func startTunnel(
        _ backendSlot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) {
        // The new protocol cannot start in the middle of a buffered request body.
        if request.pointee.body.buffer != nil { return handleEvent(.backendLost(.possiblyReceived), request) }
        backendConnections[backendSlot].pointee.timer = .none
        request.pointee.deadline = .distantFuture
        request.pointee.logEntry?.pointee.isComplete = true
        // If the backend switched protocols before reading the whole request, relay its output, but do not read from
        // the client until the request has been sent.
        if engine.unsentBytes(backendSlot) == 0 {
            engine.receive(request.pointee.client, limit: ReceiveBufferLayout.capacity)
        }
        tunnelToClient(backendSlot, request, bytes)
    }

    mutating func tunnelToClient(
        _ backendSlot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) {
        request.pointee.logEntry?.pointee.bodyBytes += UInt64(bytes.count)
        switch send(bytes, to: request) {
        case .done: continueTunnel(backendSlot, request)
        case .pending: pauseResponse(request, backendConnections[backendSlot])
        case .failed: handleEvent(.clientLost, request)
        }
    }

    mutating func continueTunnel(_ backendSlot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>) {
        setTimer(.tunnel, request, clientTimeouts.tunnel)
        engine.receive(backendSlot, limit: ReceiveBufferLayout.capacity)
    }

    mutating func tunnelToBackend(_ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer) {
        let backendSlot = request.pointee.backendConnection
        switch engine.send(backendSlot, bytes) {
        case .done:
            if request.pointee.timer == .tunnel { setTimer(.tunnel, request, clientTimeouts.tunnel) }
            engine.receive(request.pointee.client, limit: ReceiveBufferLayout.capacity)
        case .pending: break
        case .failed: handleEvent(.backendLost(.possiblyReceived), request)
        }
    }
}
