import HTTP
import Posix

/// The state transitions that end HTTP/2 streams on both client and backend connections, and the related flood and
/// flow-control accounting.
package enum HTTP2StreamTermination {
    static func didSendEndStream(of stream: UnsafeMutablePointer<HTTP2Stream>) {
        stream.pointee.flags.insert(.endSent)
        if stream.pointee.flags.contains(.inputEnded) { return close(stream, .noError) }
        guard stream.pointee.connection.pointee.isFrontend else { return }
        // A client that has its response may end the request short of its Content-Length.
        stream.pointee.remainingBodyLength = nil
        if stream.pointee.traits.isTunnel, stream.pointee.flags.contains(.closing) { reset(stream, .noError) }
    }

    /// Handles a stream whose buffered data has all been put into frames without END_STREAM. If the worker has closed
    /// the stream, its message is truncated, so the stream is reset.
    static func didDrainOutput(of stream: UnsafeMutablePointer<HTTP2Stream>) {
        // The worker closed the stream in the middle of a message. Reset it, so that the peer does not mistake the body
        // for complete.
        if stream.pointee.flags.contains(.closing) { reset(stream, .internalError) }
    }

    /// Updates the stream after the peer has sent END_STREAM. A body that is shorter than its Content-Length resets the
    /// stream.
    static func didReceiveEndStream(of stream: UnsafeMutablePointer<HTTP2Stream>) {
        let connection = stream.pointee.connection
        if let remaining = stream.pointee.remainingBodyLength, remaining > 0 { return resetForViolation(stream) }
        stream.pointee.flags.insert(.inputEnded)
        if connection.pointee.isFrontend {
            creditDeliveredInput(stream)
            if stream.pointee.flags.contains(.endSent) {
                // curl 7.88 notices that its own END_STREAM has closed a stream only when another frame arrives.
                HTTP2FrameWriter.sendWindowUpdate(increment: connection.pointee.receiveWindow.advance(), 0, connection)
            }
            if stream.pointee.canReceive { connection.pointee.store.pointee.markReady(stream) }
        } else if stream.pointee.flags.contains(.wantsReceive) {
            connection.pointee.store.pointee.markReady(stream)
        }
        if stream.pointee.flags.contains(.endSent) { close(stream, .noError) }
    }

    /// Resets a stream on which the peer has violated the protocol. This counts towards the flood limit, because a
    /// client could otherwise cancel unlimited requests by provoking resets.
    static func resetForViolation(
        _ stream: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode = .protocolError
    ) {
        checkFlood(.malformed, stream.pointee.connection)
        stream.pointee.failure = stream.pointee.failure ?? .malformed(.invalidHTTP2Message)
        reset(stream, reason)
    }

    /// Sends RST_STREAM and closes the stream. The stream is reported as lost unless the worker had finished with it.
    private static func reset(_ stream: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        HTTP2FrameWriter.sendReset(stream.pointee.id, reason, to: stream.pointee.connection)
        HTTP2BackendSession.countCancel(on: stream.pointee.connection)
        close(stream, reason)
    }

    /// Closes an HTTP/2 stream that both sides have ended or that was reset. The worker is notified if it is waiting
    /// for the close or was still using the stream.
    static func close(_ stream: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        let store = stream.pointee.connection.pointee.store
        store.pointee.closeOnWire(stream)
        if !stream.pointee.connection.pointee.isFrontend {
            return HTTP2BackendSession.handleStreamClosed(stream, reason)
        }
        if stream.pointee.flags.contains(.closing) {
            stream.pointee.flags.insert(.closedPending)
        } else if !stream.pointee.flags.contains(.outputEnded) || stream.pointee.outputCount > 0 {
            stream.pointee.flags.insert(.lost)
        } else if stream.pointee.traits.isTunnel || stream.pointee.flags.contains(.wantsReceive),
            !stream.pointee.flags.contains(.inputEnded)
        {
            // The worker is still waiting for the client to end its half of a tunnel or its upload, which cannot happen
            // on a closed stream, so report the stream as lost.
            stream.pointee.flags.insert(.lost)
        } else {
            return
        }
        store.pointee.markReady(stream)
    }

    /// Counts one event towards the client's flood limit. Returns false, and fails the connection, if the limit is
    /// exceeded.
    @discardableResult
    static func checkFlood(_ kind: HTTP2FloodKind, _ connection: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        // Backends belong to the operator, so flood limits do not apply to them.
        guard connection.pointee.isFrontend else { return true }
        if connection.pointee.floodGuard.record(kind, at: connection.pointee.store.pointee.now) { return true }
        connection.pointee.floodKind = kind
        connection.pointee.pendingError = .enhanceYourCalm
        return false
    }

    // MARK: Flow control

    /// Credits consumed or discarded data to the stream and connection windows, and sends WINDOW_UPDATE frames when
    /// they are due.
    package static func creditWindows(_ count: Int, of stream: UnsafeMutablePointer<HTTP2Stream>) {
        let connection = stream.pointee.connection
        creditConnectionWindow(count, connection)
        guard stream.pointee.flags.isDisjoint(with: [.inputEnded, .closedOnWire]) else { return }
        HTTP2FrameWriter.sendWindowUpdate(
            increment: stream.pointee.receiveWindow.consume(count), stream.pointee.id, connection)
    }

    static func creditConnectionWindow(_ count: Int, _ connection: UnsafeMutablePointer<HTTP2Connection>) {
        HTTP2FrameWriter.sendWindowUpdate(
            increment: connection.pointee.receiveWindow.consume(count, isShared: true), 0, connection)
    }

    /// Credits the connection's flow-control window once a stream's entire input has been delivered to the worker. The
    /// worker may hold that data for a long time without asking for more, and the other streams need the window.
    static func creditDeliveredInput(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        guard stream.pointee.flags.contains(.inputEnded), stream.pointee.inputData.isEmpty,
            stream.pointee.uncreditedBytes > 0,
            stream.pointee.connection.pointee.isActive
        else { return }
        creditConnectionWindow(stream.pointee.uncreditedBytes, stream.pointee.connection)
        stream.pointee.uncreditedBytes = 0
    }
}
