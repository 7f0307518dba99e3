import Posix

/// Tunnels, which relay bytes in both directions after a protocol upgrade (RFC 9110 section 7.8).
extension Worker where E: ~Copyable {
    /// Sends the 101 response head and any bytes that followed it, and starts relaying in both directions.
    mutating func startTunnel(
        _ upstream: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) {
        upstreams[upstream].pointee.timer = .none
        request.pointee.deadline = .distantFuture
        request.pointee.logEntry?.pointee.isComplete = true
        // If the backend switched protocols before reading the whole request, relay its output, but do not read from
        // the client until the request has been sent.
        if engine.unsentBytes(upstream) == 0 { engine.receive(request.pointee.client, limit: ScratchBuffer.capacity) }
        tunnelToClient(upstream, request, bytes)
    }

    mutating func tunnelToClient(
        _ upstream: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) {
        request.pointee.logEntry?.pointee.bytes += UInt64(bytes.count)
        switch send(bytes, to: request) {
        case .done: continueTunnel(upstream, request)
        case .pending: pauseReply(request, upstreams[upstream])
        case .failed: report(.clientLost, request)
        }
    }

    mutating func continueTunnel(_ upstream: ConnectionSlot, _ request: UnsafeMutablePointer<Request>) {
        setTimer(.tunnel, request, clientTimeouts.tunnel)
        engine.receive(upstream, limit: ScratchBuffer.capacity)
    }

    mutating func tunnelToUpstream(_ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer) {
        let upstream = request.pointee.attempt.upstream
        switch engine.send(upstream, bytes) {
        case .done:
            if request.pointee.timer == .tunnel { setTimer(.tunnel, request, clientTimeouts.tunnel) }
            engine.receive(request.pointee.client, limit: ScratchBuffer.capacity)
        case .pending: break
        case .failed: report(.upstreamLost(.possible), request)
        }
    }
}
