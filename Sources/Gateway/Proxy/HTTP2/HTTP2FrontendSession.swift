import Posix

/// The HTTP/2 logic that is specific to client connections, where the gateway is the server and streams deliver
/// requests.
enum HTTP2FrontendSession {
    /// The connection window is twice the largest stream window, so that an upload to a stalled backend does not block
    /// the other streams.
    private static let connectionWindow = 2 * HTTP2Stream.longestWindow

    /// Sends the gateway's SETTINGS and the initial WINDOW_UPDATE, and prepares to read the client's preface.
    static func begin(_ carrier: UnsafeMutablePointer<HTTP2Connection>, streams: Int) {
        carrier.pointee.isSpeaking = true
        carrier.pointee.prefaceLeft = ConnectionPreface.text.utf8CodeUnitCount
        carrier.pointee.allowedStreams = streams
        // The settings are MAX_CONCURRENT_STREAMS (3), MAX_HEADER_LIST_SIZE (6), ENABLE_CONNECT_PROTOCOL (8) for
        // WebSockets, and NO_RFC7540_PRIORITIES (9) from RFC 9218.
        HTTP2FrameWriter.write([3: streams, 6: carrier.pointee.headBytes, 8: 1, 9: 1], to: carrier)
        HTTP2FrameWriter.open(by: carrier.pointee.window.grow(to: connectionWindow), 0, carrier)
    }

    static func beginHead(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let head = carrier.pointee.head ?? carrier.pointee.store.pointee.takeHead(bytes: carrier.pointee.headBytes)
        carrier.pointee.head = head
        head.pointee.begin()
    }

    @inline(__always)
    static func take(_ field: HTTP2Field, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        guard let head = carrier.pointee.head else { return }
        guard carrier.pointee.openHead.rules.section == .request else {
            return head.pointee.addTrailer(field.name, field.value)
        }
        // Parse only the first Priority field, because HPACK lets a client repeat a field of any length with a single
        // byte.
        if field.role == .priority, carrier.pointee.openHead.priority == nil {
            carrier.pointee.openHead.priority = StreamPriority(field.value)
        }
        head.pointee.add(field.name, field.value)
    }

    static func endHead(
        _ head: HTTP2Connection.IncomingHeaderBlock, _ request: UnsafeMutablePointer<HTTP2ToHTTP1Request>,
        _ channel: UnsafeMutablePointer<HTTP2Stream>, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) {
        let store = carrier.pointee.store
        guard head.rules.section == .request else { return endTrailer(request, channel, store) }
        let key = request.pointee.endFields().isTunnel ? store.pointee.makeKey() : nil
        request.pointee.finish(isEnd: head.endsStream, key: key)
        if request.pointee.isAmbiguous { return HTTP2StreamLifecycle.refuse(channel) }
        channel.pointee.restLength = head.rules.bodyLength(toHead: false)
        if let priority = head.priority { channel.pointee.priority = priority }
        channel.pointee.form = request.pointee.form
        channel.pointee.key = key
        channel.pointee.text = store.pointee.pool.hold(copyOf: request.pointee.bytes)
        store.pointee.enqueue(channel)
    }

    /// Stores a request's trailer section for the worker. It is dropped if the request has a Content-Length, because
    /// HTTP/1.1 allows trailers only after a chunked body.
    private static func endTrailer(
        _ request: UnsafeMutablePointer<HTTP2ToHTTP1Request>, _ channel: UnsafeMutablePointer<HTTP2Stream>,
        _ store: UnsafeMutablePointer<HTTP2StreamStore>
    ) {
        request.pointee.finishTrailer()
        let section = request.pointee.bytes
        guard channel.pointee.form.isChunked, !section.isEmpty else { return }
        // An oversized trailer section can be truncated, because the HTTP/1.1 parser will still reject it.
        let part = UnsafeRawBufferPointer(rebasing: section.prefix(2 * TrailerSection.maximumBytes))
        store.pointee.pool.append(part, to: &channel.pointee.inputTrailer)
    }
}
