import Posix

/// Fuzzes the HTTP/2 frames of a backend that has four requests in flight. Each stream must translate to HTTP/1.1
/// interim heads and one final head with no trailing bytes, and the head's framing must match the framing of the
/// stream.
func fuzzAnswers(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    guard size > 1 else { return 0 }
    var talk = FrameTalk(isServing: false)
    let (store, carrier) = (talk.store, talk.carrier)
    for request in requests { submit(request, carrier) }
    talk.receive(UnsafeRawBufferPointer(start: data, count: size)) { channel in
        if channel.pointee.answer.isBegun, !channel.pointee.text.isEmpty {
            checkAnswer(channel)
            store.pointee.pool.giveBack(&channel.pointee.text)
        }
        HTTP2StreamLifecycle.use(channel.pointee.data.bytes.count, of: channel)
        store.pointee.pool.giveBack(&channel.pointee.data)
        check(channel.pointee.inputTrailer.bytes.count <= 2 * TrailerSection.maximumBytes, "endless trailers")
        if channel.pointee.flags.contains(.gone) { store.pointee.remove(channel) }
    }
    check(HTTP2BackendSession.streamLimit(carrier) <= HTTP2BackendSession.maxStreams, "more streams than wanted")
    talk.end()
    return 0
}

private let requests: [StaticString] = [
    "GET /a HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
    "HEAD /b?c HTTP/1.1\r\nHost: a\r\n\r\n",
    "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Type: application/grpc\r\nTE: trailers\r\n\r\n",
    "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n",
]

private func submit(_ text: StaticString, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
    let store = carrier.pointee.store
    let bytes = UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    guard let head = HTTP1ToHTTP2Request(bytes, isSecure: false, into: &store.pointee.fields) else {
        fatalError("a request that cannot be read")
    }
    check(head.byteCount == bytes.count, "another end of the head")
    let channel = store.pointee.insert(0, on: carrier)
    channel.pointee.form.isHead = head.isHead
    channel.pointee.flags.insert(.wantsReceive)
    store.pointee.pool.append(UnsafeRawBufferPointer(rebasing: bytes[..<5]), to: &channel.pointee.output)
    channel.pointee.flags.insert(.outputEnded)
    store.pointee.open(channel, as: carrier.pointee.nextStreamID)
    carrier.pointee.nextStreamID += 2
    HTTP2FrameWriter.writeHead(on: channel, isEnd: false)
    store.pointee.wait(channel)
}

private func checkAnswer(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
    var rest = channel.pointee.text.bytes
    while !rest.isEmpty {
        var progress = ParseProgress()
        let method: HTTPMethod = channel.pointee.form.isHead ? .head : .get
        switch ResponseParser.parse(rest, to: method, fields: fields, progress: &progress) {
        case .complete(let head):
            let isInterim = head.traits.status < 200
            rest = UnsafeRawBufferPointer(rebasing: rest[head.byteCount...])
            check(isInterim || rest.isEmpty, "\(rest.count) bytes behind the head")
            check(isInterim || (head.traits.framing == .chunked) == channel.pointee.form.isChunked, "chunked or not")
        case .invalid: return
        case .incomplete: return check(channel.pointee.text.bytes.count >= 4096, "a head without an end")
        }
    }
}
