import Glibc

/// How the rest of a response goes on that a worker writes for HTTP/1.1.
enum ReplyBody {
    /// A final head is still to come.
    case unbegun
    case counted(UInt64)
    case chunked
    /// Bytes as they are, until this side ends it.
    case tunnel
    /// Nothing follows.
    case complete
}

/// The head of a response as a worker writes it for HTTP/1.1, taken apart for HTTP/2 (RFC 9113 section 8.3.2): fields of the
/// connection stay behind.
struct ReplyHead {
    private(set) var status: UInt16 = 0
    private(set) var body = ReplyBody.complete
    private(set) var byteCount = 0
    private var length: UInt64?
    private var isChunked = false
    private var accept = UnsafeRawBufferPointer.empty

    /// Fills `fields`, whose first one is the status. Nil for what is no whole head.
    ///
    /// - Parameters:
    ///   - form: of the request.
    ///   - key: that a WebSocket's backend has to know.
    init?(
        _ bytes: UnsafeRawBufferPointer, to form: StreamedRequest.Form, key: WebSocketKey?,
        into fields: inout FieldVector
    ) {
        // HTTP/1.1 200 Reason
        guard bytes.count > 15, let lineFeed = memchr(bytes.baseAddress!, 0x0a, bytes.count) else { return nil }
        let code = UnsafeRawBufferPointer(rebasing: bytes[9..<12])
        status = code.reduce(0) { $0 * 10 + UInt16($1 &- 0x30) }
        fields.clear()
        fields.add(":status", code)
        var lines = FieldLines(bytes, from: UnsafeRawPointer(lineFeed) - bytes.baseAddress! + 1)
        while let (name, value) = lines.next() {
            if goesOn(name, value, form) { fields.add(name, value) }
        }
        byteCount = lines.position
        decideBody(form, key, &fields)
    }

    var isInterim: Bool { status < 200 }

    @inline(__always)
    private mutating func goesOn(
        _ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ form: StreamedRequest.Form
    ) -> Bool {
        switch name.count {
        case 7: return !name.isWord("upgrade")
        case 10: return !name.isWord("connection") && !name.isWord("keep-alive")
        case 14:
            if name.isWord("content-length") { length = value.reduce(0) { $0 &* 10 &+ UInt64($1 &- 0x30) } }
        case 16: return !name.isWord("proxy-connection")
        case 17 where name.isWord("transfer-encoding"):
            isChunked = true
            return false
        case 20 where form.isTunnel && name.isWord("sec-websocket-accept"):
            accept = value
            return false
        default: break
        }
        return true
    }

    private mutating func decideBody(
        _ form: StreamedRequest.Form, _ key: WebSocketKey?, _ fields: inout FieldVector
    ) {
        if form.isTunnel, status == 101 || 200..<300 ~= status {
            decideTunnel(key, &fields)
        } else if status < 200 {
            body = .unbegun
        } else if form.isHead || status == 204 || status == 304 {
            body = .complete
        } else if isChunked {
            body = .chunked
        } else if let length, length > 0 {
            body = .counted(length)
        }
    }

    /// A success is what opens a tunnel in HTTP/2, so that no other answer of a backend may look like one.
    private mutating func decideTunnel(_ key: WebSocketKey?, _ fields: inout FieldVector) {
        if status == 101, key?.isAccepted(by: accept) == true {
            (status, body) = (200, .tunnel)
            fields.setValue("200", at: 0)
        } else {
            (status, body) = (502, .complete)
            fields.clear()
            fields.add(":status", "502")
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Whether a field's name equals a lower-case word of the same length.
    @inline(__always)
    func isWord(_ word: StaticString) -> Bool {
        self[0] | 0x20 == word.utf8Start[0]
            && isSame(as: UnsafeRawBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount))
    }
}
