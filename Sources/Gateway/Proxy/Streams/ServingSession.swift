import Posix

/// What is particular about a client's connection: its streams bring requests.
enum ServingSession {
    /// An upload whose backend stops leaves room for the others.
    private static let connectionWindow = 2 * StreamChannel.longestWindow

    /// Says what the gateway takes.
    static func begin(_ carrier: UnsafeMutablePointer<Carrier>, streams: Int) {
        carrier.pointee.isSpeaking = true
        carrier.pointee.prefaceLeft = ConnectionPreface.text.utf8CodeUnitCount
        carrier.pointee.allowedStreams = streams
        // Requests at once, the longest head, extended CONNECT for WebSockets, and the priorities of RFC 9218.
        FrameWriter.write([3: streams, 6: carrier.pointee.headBytes, 8: 1, 9: 1], to: carrier)
        FrameWriter.open(by: carrier.pointee.window.grow(to: connectionWindow), 0, carrier)
    }

    static func beginHead(_ carrier: UnsafeMutablePointer<Carrier>) {
        let head = carrier.pointee.head ?? carrier.pointee.store.pointee.takeHead(bytes: carrier.pointee.headBytes)
        carrier.pointee.head = head
        head.pointee.begin()
    }

    @inline(__always)
    static func take(_ field: StreamField, _ carrier: UnsafeMutablePointer<Carrier>) {
        guard let head = carrier.pointee.head else { return }
        guard carrier.pointee.openHead.rules.section == .request else {
            return head.pointee.addTrailer(field.name, field.value)
        }
        // Only the first: one byte repeats a remembered field of any length.
        if field.role == .priority, carrier.pointee.openHead.priority == nil {
            carrier.pointee.openHead.priority = StreamPriority(field.value)
        }
        head.pointee.add(field.name, field.value)
    }

    static func endHead(
        _ head: Carrier.OpenHead, _ request: UnsafeMutablePointer<StreamedRequest>,
        _ channel: UnsafeMutablePointer<StreamChannel>, _ carrier: UnsafeMutablePointer<Carrier>
    ) {
        let store = carrier.pointee.store
        guard head.rules.section == .request else { return endTrailer(request, channel, store) }
        let key = request.pointee.endFields().isTunnel ? store.pointee.makeKey() : nil
        request.pointee.finish(isEnd: head.endsStream, key: key)
        if request.pointee.isAmbiguous { return StreamEnds.refuse(channel) }
        channel.pointee.restLength = head.rules.bodyLength(toHead: false)
        if let priority = head.priority { channel.pointee.priority = priority }
        channel.pointee.form = request.pointee.form
        channel.pointee.key = key
        channel.pointee.text = store.pointee.pool.hold(copyOf: request.pointee.bytes)
        store.pointee.enqueue(channel)
    }

    /// A body of a stated length has no place for it in HTTP/1.1.
    private static func endTrailer(
        _ request: UnsafeMutablePointer<StreamedRequest>, _ channel: UnsafeMutablePointer<StreamChannel>,
        _ store: UnsafeMutablePointer<StreamStore>
    ) {
        request.pointee.finishTrailer()
        let section = request.pointee.bytes
        guard channel.pointee.form.isChunked, !section.isEmpty else { return }
        // One that is too long is refused where it is read.
        let part = UnsafeRawBufferPointer(rebasing: section.prefix(2 * TrailerSection.maximumBytes))
        store.pointee.pool.append(part, to: &channel.pointee.inputTrailer)
    }
}
