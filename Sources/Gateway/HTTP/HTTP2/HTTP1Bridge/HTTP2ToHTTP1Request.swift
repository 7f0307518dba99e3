import Glibc

/// Translates an HTTP/2 request head to HTTP/1.1 (RFC 9113 section 8.3). Pseudo-header fields become the request line
/// and Host, split cookies are joined, a WebSocket CONNECT (RFC 8441) becomes an upgrade, and a body of unknown length
/// is chunked.
///
/// The result is parsed like any other request, so both versions obey the same rules and limits. `HTTP2HeadValidator`
/// has already checked the names and values, so they cannot contain line breaks.
package struct HTTP2ToHTTP1Request {
    /// The properties of a stream's request that determine how its body and its response are framed.
    package struct StreamTraits: Equatable, Sendable {
        package var isChunked = false
        package var isTunnel = false
        package var isHead = false

        package init() {}
    }

    /// Extra buffer space for the text that the translation adds to the client's fields.
    private static let margin = 1024

    package let headBytes: Int
    private let storage: UnsafeMutableRawBufferPointer
    private var text: HeadWriter
    /// Holds the pseudo-header values until the request line is written, and the cookie values after that.
    private var aside: HeadWriter
    private var method = 0..<0
    private var path = 0..<0
    private var tunnel = 0..<0
    private var authority = 0..<0
    private var hasStart = false
    /// The length of the request line and the Host field, or 0 if they did not fit.
    private var startBytes = 0
    private var isTooLong = false
    private var hasLength = false
    package private(set) var form = StreamTraits()
    /// True if two recipients could interpret the request differently, so that it must be rejected.
    package private(set) var isAmbiguous = false

    /// Allocates the buffers for translating heads of up to `maxHeadBytes`. A larger head yields output that the
    /// HTTP/1.1 parser rejects as too large.
    package init(headBytes: Int) {
        self.headBytes = headBytes
        storage = .allocate(byteCount: 2 * (headBytes + Self.margin), alignment: 64)
        text = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: storage[..<(storage.count / 2)]))
        aside = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: storage[(storage.count / 2)...]))
    }

    package func deallocate() { storage.deallocate() }

    /// The translated head. It is complete after `finish` and valid until the next `reset`.
    package var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: storage[..<(isTooLong ? storage.count / 2 : text.end)])
    }

    private var asideStorage: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: storage[(storage.count / 2)...])
    }

    package mutating func begin() {
        text = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: storage[..<(storage.count / 2)]))
        aside = HeadWriter(asideStorage)
        (method, path, tunnel, authority) = (0..<0, 0..<0, 0..<0, 0..<0)
        (hasStart, hasLength, isTooLong, isAmbiguous) = (false, false, false, false)
        startBytes = 0
        form = StreamTraits()
    }

    /// Adds one field of the request head. Pseudo-header fields must come first.
    package mutating func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        if name.first == .colon { return keep(name, value) }
        if !hasStart { writeStart() }
        switch name.count {
        case 4 where name.isExactly("host"): return addHost(value)
        case 6 where name.isExactly("cookie"):
            if aside.end > 0 { aside.write("; ") }
            return aside.write(value)
        case 14 where name.isExactly("content-length"):
            if form.isTunnel { return }
            hasLength = true
        case 17 where form.isTunnel && name.isExactly("sec-websocket-key"): return
        default: break
        }
        write(name, value)
    }

    /// Adds one field of a trailer section, for which no request line is written.
    package mutating func addTrailer(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        write(name, value)
    }

    private mutating func write(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        text.write(field: name, value)
    }

    private mutating func keep(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        let start = aside.end
        aside.write(value)
        let range = start..<aside.end
        switch name.count {
        case 5 where name.isExactly(":path"): path = range
        case 7 where name.isExactly(":method"): method = range
        case 7 where name.isExactly(":scheme"):
            if !value.isExactly("https"), !value.isExactly("http") { isAmbiguous = true }
        case 9 where name.isExactly(":protocol"): tunnel = range
        case 10 where name.isExactly(":authority"): authority = range
        default: isAmbiguous = true
        }
    }

    private func kept(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(asideStorage)[range])
    }

    private mutating func writeStart() {
        hasStart = true
        let (method, target) = (kept(self.method), kept(path))
        let isConnect = method.isExactly("CONNECT")
        form.isTunnel = isConnect && kept(tunnel).isExactly("websocket")
        form.isHead = method.isExactly("HEAD")
        // A target in absolute-form would name a second host.
        if !target.isEmpty, target.first != .slash, !target.isExactly("*") { isAmbiguous = true }
        if form.isTunnel { text.write("GET") } else { text.write(method) }
        text.write(.space)
        text.write(isConnect && !form.isTunnel ? kept(authority) : target)
        text.write(" HTTP/1.1\r\n")
        if !authority.isEmpty {
            text.write("host: ")
            let start = text.end
            text.write(kept(authority))
            authority = start..<text.end
            text.write("\r\n")
        }
        isTooLong = text.count == nil || aside.count == nil
        startBytes = isTooLong ? 0 : text.end
        aside = HeadWriter(asideStorage)
    }

    /// Handles a Host field, which must either match `:authority` or stand in for a missing one.
    private mutating func addHost(_ value: UnsafeRawBufferPointer) {
        if authority.isEmpty {
            text.write("host: ")
            text.write(value)
            return text.write("\r\n")
        }
        let named = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(storage)[authority])
        if !named.isSame(as: value) { isAmbiguous = true }
    }

    /// Marks the end of the client's fields and returns the traits of the request.
    package mutating func endFields() -> StreamTraits {
        if !hasStart { writeStart() }
        return form
    }

    /// Completes the head. Call `endFields` first. A head that did not fit comes out unterminated and longer than
    /// `maxHeadBytes`.
    ///
    /// - Parameters:
    ///   - endsStream: True if the request has no body.
    ///   - key: The Sec-WebSocket-Key to send for a WebSocket request.
    package mutating func finish(isEnd: Bool, key: WebSocketKey?) {
        if aside.end > 0 {
            text.write("cookie: ")
            text.write(UnsafeRawBufferPointer(rebasing: asideStorage[..<aside.end]))
            text.write("\r\n")
        }
        if form.isTunnel {
            text.write("connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: ")
            key?.withBytes { text.write($0) }
            text.write("\r\n")
        } else if !isEnd, !hasLength {
            form.isChunked = true
            text.write("transfer-encoding: chunked\r\n")
        }
        text.write("\r\n")
        if isTooLong || text.count == nil || aside.count == nil { leaveOpen() }
    }

    /// Completes a trailer section. A section that did not fit comes out unterminated and too long.
    package mutating func finishTrailer() {
        if text.count == nil { leaveOpen() }
    }

    /// Fills the buffer with one unterminated line, so that a head with missing fields is rejected as too large instead
    /// of looking complete.
    private mutating func leaveOpen() {
        isTooLong = true
        let rest = storage[startBytes..<storage.count / 2]
        memset(storage.baseAddress! + startBytes, 0x61, rest.count)
    }
}
