import HTTP

/// The properties of a client's stream that the worker needs beyond its input and output. The streams of a connection
/// share one link, so a stream that waits for the others is not slow.
extension HTTP2Layer where Base: ~Copyable {
    /// Returns how many bytes the stream's connection has sent since the last call. The result is 0 if the client has
    /// stopped reading this stream in particular.
    func takeConnectionSendProgress(_ slot: ConnectionSlot) -> Int {
        guard let stream = findStream(slot) else { return 0 }
        let backlog = base.unsentBytes(stream.pointee.connection.pointee.slot)
        let sent = Int(stream.pointee.connection.pointee.flushedBytes) - backlog
        defer { stream.pointee.connectionSentAtCheck = sent }
        let isWindowOpen = stream.pointee.sendWindow >= stream.pointee.connection.pointee.minUsableWindow
        return isWindowOpen || backlog > 0 ? sent - stream.pointee.connectionSentAtCheck : 0
    }

    /// Returns how many body bytes the stream's connection has received since the last call.
    func takeConnectionReceiveProgress(_ slot: ConnectionSlot) -> Int {
        guard let stream = findStream(slot) else { return 0 }
        let received = stream.pointee.connection.pointee.receivedDataBytes
        defer { stream.pointee.connectionReceivedAtCheck = received }
        return received &- stream.pointee.connectionReceivedAtCheck
    }

    /// Resets a stream with CANCEL, which a gRPC client reports as CANCELLED. The worker must close the stream next.
    mutating func cancelStream(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { reset(stream, .cancel) }
    }

    /// Resets a stream so that its client repeats the request over HTTP/1.1. The worker must close the stream next.
    mutating func requireHTTP1(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { reset(stream, .http11Required) }
    }

    func webSocketKey(_ slot: ConnectionSlot) -> WebSocketKey? { findStream(slot)?.pointee.webSocketKey }
}
