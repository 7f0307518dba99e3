import CLinux
import Glibc
import HTTP
import Model
import Posix
import TLS

/// HTTP/2 connections to backends. The worker addresses each stream by its own slot, like an HTTP/1.1 connection that
/// accepts one request and delivers the response.
extension HTTP2Layer where Base: ~Copyable {
    /// Sets up HTTP/2 on a backend connection whose connect has just started. `connected` is reported once the
    /// backend's SETTINGS have arrived.
    ///
    /// - Parameters:
    ///   - allowsHTTP1: True if the backend may select HTTP/1.1 through ALPN, which leaves an ordinary connection.
    ///   - maxHeadBytes: The size limit for response heads.
    mutating func startHTTP2(
        backend slot: ConnectionSlot, allowsHTTP1: Bool, maxHeadBytes: Int, settings: BackendHTTP2Settings
    ) {
        let connection = UnsafeMutablePointer<HTTP2Connection>.allocate(capacity: 1)
        connection.initialize(to: HTTP2Connection(slot, isFrontend: false, maxHeadBytes: maxHeadBytes, store: store))
        HTTP2BackendSession.configure(connection, settings)
        connection.pointee.allowsHTTP1 = allowsHTTP1
        insert(connection)
    }

    /// Sends the HTTP/2 connection preface to a backend once TCP and any TLS handshake are complete, and returns nil.
    /// If ALPN did not select HTTP/2 and HTTP/1.1 is allowed, it frees the HTTP/2 state and returns a `connected` event
    /// instead.
    mutating func sendPreface(_ connection: UnsafeMutablePointer<HTTP2Connection>) -> IOCompletion? {
        let slot = connection.pointee.slot
        if connection.pointee.allowsHTTP1, base.applicationProtocol(slot) != .http2 {
            remove(connection)
            return .connected(slot)
        }
        HTTP2BackendSession.start(connection)
        base.receive(slot, limit: ReceiveBufferLayout.headCapacity)
        flushConnection(connection)
        return nil
    }

    func isHTTP2Connection(_ slot: ConnectionSlot) -> Bool { findConnection(slot) != nil }

    /// Returns how many concurrent streams a backend connection may have, or 0 if it must not get the request.
    func streamLimit(_ slot: ConnectionSlot, forRequestWithBody hasBody: Bool) -> Int {
        guard let connection = findConnection(slot), !hasBody || !HTTP2BackendSession.isSendWindowLow(connection) else {
            return 0
        }
        return HTTP2BackendSession.streamLimit(connection)
    }

    func retireConnection(_ slot: ConnectionSlot) {
        if let connection = findConnection(slot) { HTTP2BackendSession.retire(connection) }
    }

    func streamFailure(_ slot: ConnectionSlot) -> HTTP2Stream.Failure? { findStream(slot)?.pointee.failure }

    /// Splits the bytes that a backend stream has just delivered into body data and trailers. Returns nil if the body
    /// has a fixed length.
    @inline(__always)
    func decodeBody(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) -> BodyDecodeResult? {
        guard let stream = findStream(slot), stream.pointee.hasUnframedBody else { return nil }
        guard stream.pointee.flags.contains(.endReported) else {
            return BodyDecodeResult(consumed: bytes.count, data: 0..<bytes.count, isComplete: false)
        }
        let trailerEnd = bytes.count - ChunkFraming.dataEnd.utf8CodeUnitCount
        let dataEnd = trailerEnd - stream.pointee.deliveredTrailerBytes
        var result = BodyDecodeResult(consumed: bytes.count, data: 0..<dataEnd, isComplete: true)
        result.trailer = dataEnd..<trailerEnd
        return result
    }

    /// Creates an HTTP/2 stream in `slot` for one request on a backend connection.
    ///
    /// - Parameter reportsConnected: True if the worker should get a `connected` event for the stream, as for a new
    ///   connection.
    mutating func openStream(_ slot: ConnectionSlot, on connectionSlot: ConnectionSlot, reportsConnected: Bool) {
        guard let connection = findConnection(connectionSlot) else {
            preconditionFailure("a stream needs an HTTP/2 connection")
        }
        let stream = store.pointee.insert(0, on: connection)
        stream.pointee.slot = slot
        store.pointee.streams[Int(slot.index)] = stream
        guard reportsConnected else { return }
        stream.pointee.flags.insert(.connectedPending)
        store.pointee.markReady(stream)
    }

    /// Finishes a backend stream whose response the worker has received completely. Returns false if the stream is
    /// still open, in which case the worker gets a `closed` event later. The stream is not reset, because servers count
    /// resets against a client.
    mutating func endStream(_ slot: ConnectionSlot) -> Bool {
        guard let stream = findStream(slot), !stream.pointee.flags.contains(.closedOnWire) else { return true }
        stream.pointee.flags.insert(.closing)
        return false
    }

    /// Returns nil if `slot` is no stream, or one that still takes body bytes like a socket. An upload that has had to
    /// wait stays blocked until its stream closes, because a reset could make the backend discard what it has not read.
    mutating func watchUpload(on slot: ConnectionSlot) -> UploadProgress? {
        guard let stream = findStream(slot) else { return nil }
        let isSent: Bool = stream.pointee.flags.contains(.endSent)
        if stream.pointee.flags.contains(.closedOnWire) {
            return isSent ? .caughtUp : stream.pointee.flags.contains(.uploadRefused) ? .refused : .lost
        }
        if !isSent { stream.pointee.flags.insert(.reportsClose) }
        guard stream.pointee.flags.contains(.outputEnded) else { return nil }
        return stream.pointee.flags.contains(.reportsClose) ? .blocked : .caughtUp
    }

    /// Sends a keepalive PING to the backend, unless that could be one too many. gRPC servers close a connection after
    /// three PINGs with no response in between, so a second one is sent only for a new request.
    mutating func ping(_ slot: ConnectionSlot) -> Bool {
        guard let connection = findConnection(slot), connection.pointee.isActive else { return false }
        let hasNewRequest = connection.pointee.nextStreamID != connection.pointee.nextStreamIDAtPing
        guard connection.pointee.pingsSinceActivity < (hasNewRequest ? 2 : 1) else { return false }
        connection.pointee.pingsSinceActivity += 1
        connection.pointee.nextStreamIDAtPing = connection.pointee.nextStreamID
        HTTP2FrameWriter.sendFrame(.ping, bytes: 8, to: connection)
        return true
    }

    func takeHasReceivedFrame(_ slot: ConnectionSlot) -> Bool {
        guard let connection = findConnection(slot) else { return false }
        defer { connection.pointee.hasReceivedFrame = false }
        return connection.pointee.hasReceivedFrame
    }

    /// Returns the next I/O event to report to the worker for a backend stream, or nil if there is none yet. Data that
    /// arrived before a failure is delivered first.
    mutating func nextCompletion(backend stream: UnsafeMutablePointer<HTTP2Stream>) -> IOCompletion? {
        let slot = stream.pointee.slot
        if stream.pointee.flags.contains(.closedPending) {
            release(stream)
            return .closed(slot)
        }
        if stream.pointee.flags.contains(.connectedPending) {
            stream.pointee.flags.remove(.connectedPending)
            return .connected(slot)
        }
        if stream.pointee.flags.contains([.reportsClose, .closedOnWire]) {
            stream.pointee.flags.remove(.reportsClose)
            stream.pointee.flags.insert(.sentPending)
        }
        if stream.pointee.flags.contains(.sentPending) {
            stream.pointee.flags.remove(.sentPending)
            if stream.pointee.flags.contains(.wantsReceive) { store.pointee.markReady(stream) }
            return .sent(slot)
        }
        if stream.pointee.hasFailedTunnelSend {
            stream.pointee.flags.remove(.awaitsSent)
            if stream.pointee.flags.contains(.wantsReceive) { store.pointee.markReady(stream) }
            return .sendFailed(slot, code: EPIPE)
        }
        if stream.pointee.canReceive { return deliver(stream) }
        guard stream.pointee.flags.contains(.wantsReceive) else { return nil }
        if stream.pointee.flags.contains(.lost), !stream.pointee.flags.contains(.unprocessed) {
            stream.pointee.flags.remove(.wantsReceive)
            return .receiveFailed(slot, code: ECONNRESET)
        }
        guard !stream.pointee.flags.isDisjoint(with: [.lost, .inputEnded]) else { return nil }
        stream.pointee.flags.remove(.wantsReceive)
        return .receivedEOF(slot)
    }

    /// Translates the HTTP/1.1 request head in `bytes` and sends it on a new stream ID.
    ///
    /// - Returns: The length of the HTTP/1.1 head, or nil if it cannot be translated.
    mutating func submitRequest(
        _ bytes: UnsafeRawBufferPointer, _ stream: UnsafeMutablePointer<HTTP2Stream>
    ) -> Int? {
        let connection = stream.pointee.connection
        let isSecure = base.findChannel(connection.pointee.slot) != nil
        let allowsConnect = connection.pointee.peerAllowsConnect
        guard
            let head = HTTP1ToHTTP2Request(
                bytes, isSecure: isSecure, allowsConnect: allowsConnect, into: &store.pointee.fields)
        else { return nil }
        guard store.pointee.fields.headerListSize <= connection.pointee.peerMaxHeaderListSize else {
            stream.pointee.failure = .headerListTooLarge
            HTTP2StreamTermination.close(stream, .cancel)
            return nil
        }
        if let key = head.webSocketKey { (stream.pointee.webSocketKey, stream.pointee.traits.isTunnel) = (key, true) }
        stream.pointee.traits.isHead = head.isHead
        stream.pointee.outputState = head.body
        stream.pointee.growthCheckedAt = store.pointee.now
        stream.pointee.requestOffset = connection.pointee.flushedBytes + UInt64(connection.pointee.output.count)
        store.pointee.open(stream, as: connection.pointee.nextStreamID)
        connection.pointee.nextStreamID += 2
        sendFinalHead(on: stream)
        return head.byteCount
    }

    // MARK: Delivery tracking

    /// Returns how many sent bytes the backend has acknowledged. For a stream this is 0 if the request is known to be
    /// unprocessed, and otherwise `.max`, because TCP acknowledgements cannot be attributed to streams.
    func acknowledgedBytes(_ slot: ConnectionSlot) -> UInt64 {
        guard let stream = findStream(slot) else { return clinux_acknowledged_bytes(descriptor(slot)) }
        return stream.pointee.flags.contains(.unprocessed) ? 0 : .max
    }

    @inline(__always)
    func wireBytes(_ slot: ConnectionSlot, of plaintextBytes: UInt64) -> UInt64 {
        findStream(slot) == nil ? base.wireBytes(slot, of: plaintextBytes) : 0
    }
}
