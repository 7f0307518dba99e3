import Posix

/// Fuzzes the frames of an HTTP/2 client. Each stream must translate to at most one HTTP/1.1 request with no trailing
/// bytes. Every request gets a response, which must be encodable.
func fuzzStreams(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    guard size > 1 else { return 0 }
    var talk = FrameTalk(isServing: true)
    let store = talk.store
    func take(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.flags.contains(.gone) { return store.pointee.remove(channel) }
        if !channel.pointee.text.isEmpty {
            checkRequest(channel)
            store.pointee.pool.giveBack(&channel.pointee.text)
        }
        HTTP2StreamLifecycle.use(channel.pointee.data.bytes.count, of: channel)
        store.pointee.pool.giveBack(&channel.pointee.data)
        channel.pointee.flags.insert(.wantsReceive)
        // Every second stream is read to its end before it gets a response.
        let isDue = channel.pointee.id & 2 != 0 || channel.pointee.flags.contains(.inputEnded)
        if isDue, !channel.pointee.flags.contains(.outputEnded) { answer(channel, store) }
    }
    let preface = ConnectionPreface.text
    talk.receive(piece: UnsafeRawBufferPointer(start: preface.utf8Start, count: preface.utf8CodeUnitCount), take)
    talk.receive(UnsafeRawBufferPointer(start: data, count: size), take)
    talk.end()
    return 0
}

private func checkRequest(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
    let source = channel.pointee.text.bytes
    let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: source.count, alignment: 1)
    defer { copy.deallocate() }
    copy.copyMemory(from: source)
    var progress = ParseProgress()
    let limits = HeadLimits(bytes: 4096)
    switch RequestParser.parse(copy, fields: fields, progress: &progress, limits: limits) {
    case .complete(let head):
        check(head.byteCount == copy.count, "\(copy.count - head.byteCount) bytes behind the head")
        check(head.traits.wantsUpgrade == channel.pointee.form.isTunnel, "an upgrade or none")
        check((head.traits.framing == .chunked) == channel.pointee.form.isChunked, "chunked or not")
    case .invalid: break
    case .incomplete: check(copy.count >= limits.bytes, "a head without an end")
    }
}

private func answer(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ store: UnsafeMutablePointer<HTTP2StreamStore>) {
    let text: StaticString = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nDate: now\r\n\r\n"
    let bytes = UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    let form = channel.pointee.form
    guard let head = HTTP1ToHTTP2Response(bytes, to: form, key: channel.pointee.key, into: &store.pointee.fields) else {
        fatalError("an answer that cannot be read")
    }
    check(head.byteCount == bytes.count, "another end of the head")
    channel.pointee.flags.insert([.outputEnded, .closing])
    if case .complete = head.body { return HTTP2FrameWriter.writeHead(on: channel, isEnd: true) }
    HTTP2FrameWriter.writeHead(on: channel, isEnd: false)
    store.pointee.pool.append(UnsafeRawBufferPointer(rebasing: bytes[..<2]), to: &channel.pointee.output)
    store.pointee.wait(channel)
}
