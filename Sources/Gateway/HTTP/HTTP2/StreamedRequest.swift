import Glibc

/// A request of HTTP/2 on its way to becoming one of HTTP/1.1 (RFC 9113 section 8.3): pseudo fields become request line and Host,
/// the pieces of a cookie one field, a WebSocket (RFC 8441) an upgrade, and a body whose length is not stated is chunked.
///
/// The result is parsed like any other request. So both versions obey the same rules and limits.
/// `HeadRules` has checked names and values before: no byte of them can end a line.
package struct StreamedRequest {
    /// What follows the head, and how it is answered.
    package struct Form: Equatable, Sendable {
        package var isChunked = false
        package var isTunnel = false
        package var isHead = false

        package init() {}
    }

    /// For what is added to the fields of the client.
    private static let margin = 1024

    package let headBytes: Int
    private let storage: UnsafeMutableRawBufferPointer
    private var text: HeadOutput
    /// Pseudo fields until the request line is there, then the pieces of the cookie.
    private var aside: HeadOutput
    private var method = 0..<0
    private var path = 0..<0
    private var tunnel = 0..<0
    private var authority = 0..<0
    private var hasStart = false
    /// Of request line and Host; 0 where they did not fit.
    private var startBytes = 0
    private var isTooLong = false
    private var hasLength = false
    package private(set) var form = Form()
    /// Two recipients could understand it in two ways.
    package private(set) var isAmbiguous = false

    /// - Parameter headBytes: of the longest head that is taken; a longer one comes out too long.
    package init(headBytes: Int) {
        self.headBytes = headBytes
        storage = .allocate(byteCount: 2 * (headBytes + Self.margin), alignment: 64)
        text = HeadOutput(UnsafeMutableRawBufferPointer(rebasing: storage[..<(storage.count / 2)]))
        aside = HeadOutput(UnsafeMutableRawBufferPointer(rebasing: storage[(storage.count / 2)...]))
    }

    package func deallocate() { storage.deallocate() }

    /// As it is after `finish`; valid until the next `begin`.
    package var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: storage[..<(isTooLong ? storage.count / 2 : text.end)])
    }

    private var asideStorage: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: storage[(storage.count / 2)...])
    }

    package mutating func begin() {
        text = HeadOutput(UnsafeMutableRawBufferPointer(rebasing: storage[..<(storage.count / 2)]))
        aside = HeadOutput(asideStorage)
        (method, path, tunnel, authority) = (0..<0, 0..<0, 0..<0, 0..<0)
        (hasStart, hasLength, isTooLong, isAmbiguous) = (false, false, false, false)
        startBytes = 0
        form = Form()
    }

    /// Takes one field. Pseudo fields come first.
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

    /// Takes a field of the trailer section, which is written without a start.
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
        // An absolute target would name a second host.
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
        aside = HeadOutput(asideStorage)
    }

    /// Says the same as `:authority`, or stands for it.
    private mutating func addHost(_ value: UnsafeRawBufferPointer) {
        if authority.isEmpty {
            text.write("host: ")
            text.write(value)
            return text.write("\r\n")
        }
        let named = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(storage)[authority])
        if !named.isSame(as: value) { isAmbiguous = true }
    }

    /// All fields are there: what kind of request it is.
    package mutating func endFields() -> Form {
        if !hasStart { writeStart() }
        return form
    }

    /// Ends the head, after `endFields`. A head that did not fit comes out longer than `headBytes`, without an end.
    ///
    /// - Parameters:
    ///   - isEnd: the request has no body.
    ///   - key: for a WebSocket.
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

    /// The same of a trailer section.
    package mutating func finishTrailer() {
        if text.count == nil { leaveOpen() }
    }

    /// What did not fit must not be missing from a head that looks whole.
    private mutating func leaveOpen() {
        isTooLong = true
        let rest = storage[startBytes..<storage.count / 2]
        memset(storage.baseAddress! + startBytes, 0x61, rest.count)
    }
}
