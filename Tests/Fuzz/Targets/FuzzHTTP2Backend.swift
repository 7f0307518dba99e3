import HTTP
import Model
import Posix
import Proxy

/// Fuzzes the HTTP/2 frames of a backend that has five requests in flight. Each stream must translate to HTTP/1.1
/// interim heads and one final head with no trailing bytes, and the head's framing must match the framing of the
/// stream.
func fuzzHTTP2Backend(_ input: UnsafeRawBufferPointer) {
    guard input.count > 1 else { return }
    var endpoint = HTTP2Endpoint(isFrontend: false)
    let (store, connection) = (endpoint.store, endpoint.connection)
    checkCookieSplitting(input, store)
    for request in requests { submit(request, connection) }
    endpoint.receive(input) { stream in
        if stream.pointee.responseTranslator.hasFinalHead, !stream.pointee.inputHead.isEmpty {
            checkResponse(stream)
            store.pointee.pool.release(&stream.pointee.inputHead)
        }
        HTTP2StreamTermination.creditWindows(stream.pointee.inputData.bytes.count, of: stream)
        store.pointee.pool.release(&stream.pointee.inputData)
        check(
            stream.pointee.inputTrailer.bytes.count <= connection.pointee.maxHeadBytes,
            "the trailers exceed their limit")
        checkTrailer(stream.pointee.inputTrailer.bytes)
        if stream.pointee.flags.contains(.closedOnWire) { store.pointee.remove(stream) }
    }
    check(
        HTTP2BackendSession.streamLimit(connection) <= BackendHTTP2Settings.standard.streamsPerConnection,
        "the stream limit exceeds the maximum")
    endpoint.close()
}

private let requests: [StaticString] = [
    "GET /a HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
    "HEAD /b?c HTTP/1.1\r\nHost: a\r\n\r\n",
    "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Type: application/grpc\r\nTE: trailers\r\n\r\n",
    "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n",
    "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
]

private func submit(_ text: StaticString, _ connection: UnsafeMutablePointer<HTTP2Connection>) {
    let store = connection.pointee.store
    let bytes = UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    guard let head = HTTP1ToHTTP2Request(bytes, isSecure: false, allowsConnect: true, into: &store.pointee.fields)
    else {
        fatalError("a sample request cannot be parsed")
    }
    check(head.byteCount == bytes.count, "the translator consumed the wrong number of bytes")
    let stream = store.pointee.insert(0, on: connection)
    stream.pointee.traits.isHead = head.isHead
    (stream.pointee.webSocketKey, stream.pointee.traits.isTunnel) = (head.webSocketKey, head.webSocketKey != nil)
    stream.pointee.flags.insert(.wantsReceive)
    store.pointee.pool.append(UnsafeRawBufferPointer(rebasing: bytes[..<5]), to: &stream.pointee.output)
    stream.pointee.flags.insert(.outputEnded)
    store.pointee.open(stream, as: connection.pointee.nextStreamID)
    connection.pointee.nextStreamID += 2
    HTTP2FrameWriter.sendHeaders(on: stream, endsStream: false)
    store.pointee.addToSendQueue(stream)
}

private func checkResponse(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
    var rest = stream.pointee.inputHead.bytes
    while !rest.isEmpty {
        var progress = HeadParseProgress()
        let method: HTTPMethod = stream.pointee.traits.isHead ? .head : .get
        switch ResponseParser.parse(rest, to: method, fields: fields, progress: &progress) {
        case .complete(let head):
            let isUpgrade = head.traits.status == 101
            let isInterim = head.traits.status < 200 && !isUpgrade
            check(
                isInterim || isUpgrade == stream.pointee.traits.isTunnel,
                "the head and the stream disagree on the upgrade")
            rest = UnsafeRawBufferPointer(rebasing: rest[head.byteCount...])
            check(isInterim || rest.isEmpty, "\(rest.count) bytes after the head")
            check(
                isInterim || (head.traits.framing == .chunked) == stream.pointee.traits.isChunked,
                "the head and the stream disagree on chunked framing")
        case .invalid: return
        case .incomplete:
            return check(stream.pointee.inputHead.bytes.count >= 4096, "the translated head is incomplete")
        }
    }
}

/// Trailers reach the client without being parsed as a chunked body, so they must be well-formed lines already.
private func checkTrailer(_ lines: UnsafeRawBufferPointer) {
    if lines.isEmpty { return }
    _ = GRPCStatus(trailer: lines)
    var section = Array(lines) + "\r\n".utf8
    section.withUnsafeMutableBytes { bytes in
        check(TrailerSection.dropHeadFields(from: 0..<lines.count, of: bytes).count <= lines.count, "the trailers grew")
    }
    section = Array(lines) + "\r\n".utf8
    section.withUnsafeMutableBytes { bytes in
        let parsed = try? TrailerSection.parse(bytes, from: 0, of: .client)
        check(parsed?.end == bytes.count, "the trailers are not one well-formed section")
    }
}

/// Reads the input's first bytes as a long cookie list, which must split into valid fields that join to the same list.
private func checkCookieSplitting(_ input: UnsafeRawBufferPointer, _ store: UnsafeMutablePointer<HTTP2WorkerState>) {
    guard input[0] % 16 == 1 else { return }
    let parts = ["; ", ";", " ", "\t", "a=b", String(repeating: "x", count: 1500)]
    let list = Array(("a" + input.prefix(32).map { parts[Int($0) % parts.count] }.joined() + "z").utf8)
    (Array("GET / HTTP/1.1\r\nHost: a\r\nCookie: ".utf8) + list + "\r\n\r\n".utf8).withUnsafeBytes { head in
        _ = HTTP1ToHTTP2Request(head, isSecure: false, into: &store.pointee.fields)
        let values = (4..<store.pointee.fields.count).map { store.pointee.fields[$0].value }
        let ends = values.flatMap { Array($0.prefix(1)) + $0.suffix(1) }
        check(!ends.contains(where: " \t".utf8.contains), "a cookie field has whitespace at an end")
        check(values.joined(separator: "; ".utf8).elementsEqual(list), "the cookies changed")
    }
}
