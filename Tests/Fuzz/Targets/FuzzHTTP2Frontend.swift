import HTTP
import Posix
import Proxy

/// Fuzzes the frames of an HTTP/2 client. Each stream must translate to at most one HTTP/1.1 request with no trailing
/// bytes. Every request gets a response, which must be encodable.
func fuzzHTTP2Frontend(_ input: UnsafeRawBufferPointer) {
    guard input.count > 1 else { return }
    var endpoint = HTTP2Endpoint(isFrontend: true)
    let store = endpoint.store
    func handle(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        if stream.pointee.failure == .malformed(.invalidHTTP2Message), !stream.pointee.flags.contains(.wantsReceive) {
            check(!stream.pointee.inputHead.isEmpty, "a malformed request has no line for the access log")
        }
        if stream.pointee.flags.contains(.closedOnWire) { return store.pointee.remove(stream) }
        if !stream.pointee.inputHead.isEmpty {
            checkRequest(stream)
            store.pointee.pool.release(&stream.pointee.inputHead)
        }
        HTTP2StreamTermination.creditWindows(stream.pointee.inputData.bytes.count, of: stream)
        store.pointee.pool.release(&stream.pointee.inputData)
        stream.pointee.flags.insert(.wantsReceive)
        // Every second stream is read to its end before it gets a response.
        let shouldRespond = stream.pointee.id & 2 != 0 || stream.pointee.flags.contains(.inputEnded)
        if shouldRespond, !stream.pointee.flags.contains(.outputEnded) { respond(on: stream, store) }
    }
    let preface = ConnectionPreface.text
    endpoint.receive(piece: UnsafeRawBufferPointer(start: preface.utf8Start, count: preface.utf8CodeUnitCount), handle)
    endpoint.receive(input, handle)
    endpoint.close()
}

private func checkRequest(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
    let source = stream.pointee.inputHead.bytes
    let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: source.count, alignment: 1)
    defer { copy.deallocate() }
    copy.copyMemory(from: source)
    var progress = HeadParseProgress()
    let limits = HeadLimits(bytes: 4096)
    switch RequestParser.parse(copy, fields: fields, progress: &progress, limits: limits) {
    case .complete(let head):
        check(head.byteCount == copy.count, "\(copy.count - head.byteCount) bytes after the head")
        check(
            head.traits.wantsUpgrade == stream.pointee.traits.isTunnel,
            "the head and the stream disagree on the upgrade")
        check(
            (head.traits.framing == .chunked) == stream.pointee.traits.isChunked,
            "the head and the stream disagree on chunked framing")
    case .invalid: break
    case .incomplete: check(copy.count >= limits.bytes, "the translated head is incomplete")
    }
}

private func respond(on stream: UnsafeMutablePointer<HTTP2Stream>, _ store: UnsafeMutablePointer<HTTP2WorkerState>) {
    let text: StaticString = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nDate: now\r\n\r\n"
    let bytes = UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    let traits = stream.pointee.traits
    guard
        let head = HTTP1ToHTTP2Response(
            bytes, to: traits, key: stream.pointee.webSocketKey, into: &store.pointee.fields)
    else {
        fatalError("the sample response cannot be parsed")
    }
    check(head.byteCount == bytes.count, "the translator consumed the wrong number of bytes")
    stream.pointee.flags.insert([.outputEnded, .closing])
    if case .complete = head.body { return HTTP2FrameWriter.sendHeaders(on: stream, endsStream: true) }
    HTTP2FrameWriter.sendHeaders(on: stream, endsStream: false)
    store.pointee.pool.append(UnsafeRawBufferPointer(rebasing: bytes[..<2]), to: &stream.pointee.output)
    store.pointee.addToSendQueue(stream)
}
