import Glibc

/// Translates the HTTP/1.1 request head that a worker wrote into HTTP/2 fields (RFC 9113 section 8.3.1).
/// Connection-specific fields are dropped, except for `TE: trailers`, without which some gRPC servers do not respond.
public struct HTTP1ToHTTP2Request {
    /// Longer cookie lists are split (RFC 9113 section 8.2.3), because servers limit the size of a single field.
    private static let maxCookieBytes = 4096

    public private(set) var body = HTTP2StreamWritePhase.complete
    public private(set) var byteCount = 0
    public private(set) var isHead = false
    /// The client's key if the request is a WebSocket handshake that has become an extended CONNECT (RFC 8441).
    public private(set) var webSocketKey: WebSocketKey?
    private var hasUpgrade = false

    /// Translates the HTTP/1.1 request head in `bytes` into `fields`. Returns nil if `bytes` does not start with a
    /// request line.
    ///
    /// - Parameter allowsConnect: True if the backend has sent SETTINGS_ENABLE_CONNECT_PROTOCOL.
    public init?(
        _ bytes: UnsafeRawBufferPointer, isSecure: Bool, allowsConnect: Bool = false, into fields: inout HTTP2FieldList
    ) {
        guard let base = bytes.baseAddress, let lineFeed = memchr(base, 0x0a, bytes.count) else { return nil }
        let end = UnsafeRawPointer(lineFeed) - base
        guard let methodEnd = bytes[..<end].firstIndex(of: .space),
            let targetEnd = bytes[..<end].lastIndex(of: .space), targetEnd > methodEnd
        else { return nil }
        let method = UnsafeRawBufferPointer(rebasing: bytes[..<methodEnd])
        isHead = method.equalsExactly("HEAD")
        fields.clear()
        fields.add(":method", method)
        fields.add(":scheme", isSecure ? "https" : "http")
        fields.add(":path", UnsafeRawBufferPointer(rebasing: bytes[methodEnd + 1..<targetEnd]))
        // Add `:authority` as a placeholder. Its value is filled in from the Host field, which can be anywhere in the
        // head.
        let authorityIndex = fields.count
        fields.add(":authority", UnsafeRawBufferPointer.empty)
        var lines = FieldLineIterator(bytes, from: end + 1)
        while let (name, value) = lines.next() {
            if name.count == 4, name.matchesName("host") {
                fields.setValue(value, at: authorityIndex)
            } else if value.count > Self.maxCookieBytes, name.count == 6, name.matchesName("cookie") {
                Self.addCookies(value, to: &fields)
            } else if handleField(name, value) {
                fields.add(name, value)
            }
        }
        byteCount = lines.position
        if hasUpgrade, allowsConnect, method.equalsExactly("GET"), case .complete = body {
            convertToConnect(FieldLineIterator(bytes, from: end + 1), &fields)
        }
    }

    /// Returns an upper bound of the header list size that the HTTP/1.1 request head at the start of `bytes` will have.
    public static func headerListSize(_ bytes: UnsafeRawBufferPointer) -> Int {
        guard let lineFeed = bytes.firstIndex(of: .lineFeed) else { return 0 }
        var lines = FieldLineIterator(bytes, from: lineFeed + 1)
        // The request line becomes three fields, and Host gets a longer name.
        var count = 4
        while lines.next() != nil { count += 1 }
        return lines.position + count * HTTP2FieldList.fieldOverhead
    }

    /// Adds a cookie list as several fields, from which the backend can join the same list again.
    @inline(never)
    private static func addCookies(_ list: UnsafeRawBufferPointer, to fields: inout HTTP2FieldList) {
        var (start, end) = (0, 0)
        func addField(endingAt position: Int) {
            fields.add("cookie", UnsafeRawBufferPointer(rebasing: list[start..<position]))
            start = position + 2
        }
        for index in 1..<list.count - 2 where list[index] == .semicolon && list[index + 1] == .space {
            // A field value must not start or end with whitespace.
            if list[index - 1].isWhitespace || list[index + 2].isWhitespace { continue }
            if index - start > maxCookieBytes, end > start { addField(endingAt: end) }
            end = index
        }
        if list.count - start > maxCookieBytes, end > start { addField(endingAt: end) }
        addField(endingAt: list.count)
    }

    /// Turns the fields of a WebSocket handshake into those of an extended CONNECT. Other upgrades are left alone.
    @inline(never)
    private mutating func convertToConnect(_ head: FieldLineIterator, _ fields: inout HTTP2FieldList) {
        var (lines, isWebSocket) = (head, false)
        var key: WebSocketKey?
        while let (name, value) = lines.next() {
            if name.matchesName("upgrade") { isWebSocket = !value.isEmpty && value.matchesName("websocket") }
            if name.matchesName("sec-websocket-key") { key = WebSocketKey(value) }
        }
        guard isWebSocket, let key else { return }
        (webSocketKey, body) = (key, .tunnel)
        fields.setValue("CONNECT", at: 0)
        fields.removeAll { $0.matchesName("sec-websocket-key") || $0.matchesName("content-length") }
        fields.insert(":protocol", "websocket", at: 1)
    }

    @inline(__always)
    private mutating func handleField(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        switch name.count {
        case 7 where name.matchesName("upgrade"):
            hasUpgrade = true
            return false
        case 10: return !name.matchesName("connection") && !name.matchesName("keep-alive")
        case 14 where name.matchesName("content-length"):
            let length = value.reduce(0) { $0 &* 10 &+ UInt64($1 &- 0x30) }
            if length > 0 { body = .fixedLength(length) }
        case 16: return !name.matchesName("proxy-connection")
        case 17 where name.matchesName("transfer-encoding"):
            body = .chunked
            return false
        default: break
        }
        return true
    }
}
