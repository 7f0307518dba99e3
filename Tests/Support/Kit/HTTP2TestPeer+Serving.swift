/// The server side, for HTTP/2 test backends.
extension HTTP2TestPeer {
    struct Request {
        let stream: UInt32
        let fields: [(name: String, value: String)]
        var body: [UInt8] = []
        var trailers: [(name: String, value: String)] = []

        subscript(name: String) -> String? { fields.first { $0.name == name }?.value }
    }

    /// The gateway's initial stream window: the bytes that it accepts before it sends a WINDOW_UPDATE.
    static let streamWindow = 128 << 10

    /// Reads the next complete request. Requests that arrive in the meantime are queued and must not have trailers.
    func readRequest() throws -> Request {
        let head = try next { $0.kind == .headers }
        var request = Request(stream: head.stream, fields: try inflate(head))
        var isEnded = head.endsStream
        while !isEnded {
            let frame = try next { $0.stream == head.stream && ($0.kind == .data || $0.kind == .headers) }
            if frame.kind == .data {
                request.body += frame.payload
            } else {
                request.trailers = try inflate(frame)
            }
            isEnded = frame.endsStream
        }
        return request
    }

    func sendHead(
        to request: Request, status: Int = 200, _ fields: [(String, String)] = [], ends: Bool = false
    ) throws {
        let block = HTTP2TestPeer.headerBlock([(":status", "\(status)")] + fields)
        let flags = HTTP2TestPeer.endHeaders | (ends ? HTTP2TestPeer.endStream : 0)
        try send(Frame(.headers, flags: flags, stream: request.stream, block))
    }

    /// Sends the body within the gateway's stream window. `sent` is the number of bytes that were sent on the stream
    /// before.
    func sendBody(to request: Request, _ body: [UInt8], ends: Bool = true, alreadySent sent: Int = 0) throws {
        var window = HTTP2TestPeer.streamWindow - sent
        var rest = body[...]
        repeat {
            while window <= 0 { window += Int(try next(.windowUpdate, on: request.stream).number(at: 0)) }
            let part = rest.prefix(min(window, 16 << 10))
            rest = rest.dropFirst(part.count)
            window -= part.count
            let flags = ends && rest.isEmpty ? HTTP2TestPeer.endStream : 0
            try send(Frame(.data, flags: flags, stream: request.stream, Array(part)))
        } while !rest.isEmpty
    }

    func respond(_ request: Request, _ text: String) throws {
        try sendHead(to: request, [("content-length", "\(text.utf8.count)")])
        try sendBody(to: request, Array(text.utf8))
    }

    static func trailersFrame(_ fields: [(String, String)], on stream: UInt32) -> Frame {
        Frame(.headers, flags: endHeaders | endStream, stream: stream, headerBlock(fields))
    }
}
