import CNGHTTP2
import Posix
import TLS

/// An HTTP/2 endpoint that sends arbitrary frames for a test and reads the peer's frames. It decodes header blocks with
/// libnghttp2.
final class HTTP2TestPeer {
    struct Frame: Hashable, CustomStringConvertible {
        enum Kind: UInt8 {
            case data, headers, priority, reset, settings, pushPromise, ping, goAway, windowUpdate, continuation
        }

        var type: UInt8
        var flags: UInt8 = 0
        var stream: UInt32 = 0
        var payload: [UInt8] = []

        init(_ kind: Kind, flags: UInt8 = 0, stream: UInt32 = 0, _ payload: [UInt8] = []) {
            self.init(type: kind.rawValue, flags: flags, stream: stream, payload)
        }

        init(type: UInt8, flags: UInt8 = 0, stream: UInt32 = 0, _ payload: [UInt8] = []) {
            (self.type, self.flags, self.stream, self.payload) = (type, flags, stream, payload)
        }

        var kind: Kind? { Kind(rawValue: type) }
        var endsStream: Bool { type <= 1 && flags & 1 != 0 }

        var bytes: [UInt8] {
            let count = payload.count
            return [UInt8(count >> 16 & 255), UInt8(count >> 8 & 255), UInt8(count & 255), type, flags]
                + Frame.number(stream) + payload
        }

        static func number(_ value: UInt32) -> [UInt8] { (0..<4).map { UInt8(value >> UInt32(24 - 8 * $0) & 255) } }

        /// Returns the big-endian 32-bit integer at an offset in the payload.
        func number(at offset: Int) -> UInt32 { payload[offset..<offset + 4].reduce(0) { $0 << 8 | UInt32($1) } }

        var description: String { "\(kind.map { "\($0)" } ?? "\(type)")(\(flags), \(stream), \(payload.count) B)" }
    }

    struct Response {
        var status = 0
        var fields: [(name: String, value: String)] = []
        var body: [UInt8] = []
        var trailers: [(name: String, value: String)] = []
        /// The status codes of the 1xx responses that preceded the final response.
        var interimStatuses: [Int] = []
        /// The error code of the RST_STREAM frame, if the stream was reset.
        var reset: UInt32?

        var text: String { String(decoding: body, as: UTF8.self) }
        subscript(name: String) -> String? { fields.first { $0.name == name }?.value }
    }

    enum PeerError: Error {
        case ended([Frame])
    }

    static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    static let endStream: UInt8 = 1
    static let endHeaders: UInt8 = 4

    let socket: TestSocket
    private let inflater: OpaquePointer
    /// Keeps the gateway alive for as long as this client exists.
    private var gateway: TestGateway?
    /// Frames that have been received but not yet consumed by the test.
    private(set) var pendingFrames: [Frame] = []
    /// Whether each received DATA frame is immediately credited back with WINDOW_UPDATE frames.
    var sendsWindowUpdates = true

    /// Connects to the gateway and, unless `sendsPreface` is false, sends the connection preface and SETTINGS.
    convenience init(
        _ gateway: TestGateway, sendsPreface: Bool = true, settings: [UInt8] = [], receiveBuffer: Int32? = nil
    ) throws {
        let tlsPeer = try gateway.pki.map { try TLSTestPeer(try $0.client(), offering: .http2) }
        try self.init(
            to: gateway.address, tls: tlsPeer, sendsPreface: sendsPreface, settings: settings,
            receiveBuffer: receiveBuffer)
        self.gateway = gateway
    }

    init(
        to address: SocketAddress, tls tlsPeer: TLSTestPeer?, sendsPreface: Bool = true, settings: [UInt8] = [],
        receiveBuffer: Int32? = nil
    ) throws {
        socket = try TestSocket(to: address, receiveBuffer: receiveBuffer)
        if let tlsPeer { try socket.startTLS(tlsPeer) }
        var inflater: OpaquePointer?
        precondition(nghttp2_hd_inflate_new(&inflater) == 0)
        self.inflater = inflater!
        guard sendsPreface else { return }
        try socket.send(HTTP2TestPeer.preface + Frame(.settings, settings).bytes)
    }

    /// Creates the server side, which reads the client's preface and sends SETTINGS.
    init(serving socket: TestSocket, settings: [UInt8] = []) throws {
        self.socket = socket
        var inflater: OpaquePointer?
        precondition(nghttp2_hd_inflate_new(&inflater) == 0)
        self.inflater = inflater!
        guard try socket.readBytes(count: HTTP2TestPeer.preface.count) == HTTP2TestPeer.preface else {
            throw PeerError.ended([])
        }
        try socket.send(Frame(.settings, settings).bytes)
    }

    deinit { nghttp2_hd_inflate_del(inflater) }

    // Sending.

    func send(_ frames: Frame...) throws { try socket.send(frames.flatMap(\.bytes)) }

    static func get(_ path: String = "/", _ fields: [(String, String)] = []) -> [(String, String)] {
        [(":method", "GET"), (":scheme", "https"), (":authority", "test"), (":path", path)] + fields
    }

    static func post(_ path: String = "/", _ fields: [(String, String)] = []) -> [(String, String)] {
        [(":method", "POST"), (":scheme", "https"), (":authority", "test"), (":path", path)] + fields
    }

    /// Encodes the fields as literals without indexing or Huffman coding (RFC 7541 section 6.2.2).
    static func headerBlock(_ fields: [(String, String)]) -> [UInt8] {
        fields.flatMap { name, value in [0] + stringLiteral(name) + stringLiteral(value) }
    }

    private static func stringLiteral(_ text: String) -> [UInt8] {
        var rest = text.utf8.count
        var length: [UInt8] = []
        if rest < 127 {
            length = [UInt8(rest)]
        } else {
            length = [127]
            rest -= 127
            while rest >= 128 {
                length.append(UInt8(rest & 127) | 128)
                rest >>= 7
            }
            length.append(UInt8(rest))
        }
        return length + text.utf8
    }

    func sendRequest(_ stream: UInt32, _ fields: [(String, String)], ends: Bool = true) throws {
        let flags = HTTP2TestPeer.endHeaders | (ends ? HTTP2TestPeer.endStream : 0)
        try send(Frame(.headers, flags: flags, stream: stream, HTTP2TestPeer.headerBlock(fields)))
    }

    // Receiving.

    private func readFrame() throws -> Frame {
        let head = try socket.readBytes(count: 9)
        let count = head[..<3].reduce(0) { $0 << 8 | Int($1) }
        let stream = head[5...].reduce(0) { $0 << 8 | UInt32($1) }
        return Frame(type: head[3], flags: head[4], stream: stream, count > 0 ? try socket.readBytes(count: count) : [])
    }

    /// Returns the next frame for which `matches` is true. Other frames stay in `pendingFrames`.
    func next(_ matches: (Frame) -> Bool) throws -> Frame {
        if let index = pendingFrames.firstIndex(where: matches) { return pendingFrames.remove(at: index) }
        while true {
            let frame: Frame
            do { frame = try readFrame() } catch { throw PeerError.ended(pendingFrames) }
            if frame.kind == .settings, frame.flags & 1 == 0 { try send(Frame(.settings, flags: 1)) }
            if frame.kind == .data, sendsWindowUpdates, !frame.payload.isEmpty {
                let count = Frame.number(UInt32(frame.payload.count))
                try send(Frame(.windowUpdate, stream: 0, count), Frame(.windowUpdate, stream: frame.stream, count))
            }
            if matches(frame) { return frame }
            pendingFrames.append(frame)
        }
    }

    func next(_ kind: Frame.Kind, on stream: UInt32? = nil) throws -> Frame {
        try next { $0.kind == kind && (stream == nil || $0.stream == stream) }
    }

    /// Reads the complete response on a stream. HPACK is stateful, so responses must be read in the order in which
    /// their heads arrive.
    func readResponse(_ stream: UInt32) throws -> Response {
        var response = Response()
        while true {
            let frame = try next { $0.stream == stream && [.data, .headers, .reset].contains($0.kind) }
            switch frame.kind {
            case .data: response.body += frame.payload
            case .reset:
                response.reset = frame.number(at: 0)
                return response
            default:
                let fields = try inflate(frame)
                guard let status = fields.first(where: { $0.name == ":status" }).flatMap({ Int($0.value) }) else {
                    response.trailers = fields
                    break
                }
                if status < 200 {
                    response.interimStatuses.append(status)
                } else {
                    (response.status, response.fields) = (status, fields)
                }
            }
            if frame.endsStream { return response }
        }
    }

    func inflate(_ frame: Frame) throws -> [(name: String, value: String)] {
        var block = frame.payload
        if frame.flags & HTTP2TestPeer.endHeaders == 0 {
            var more: Frame
            repeat {
                more = try next(.continuation, on: frame.stream)
                block += more.payload
            } while more.flags & HTTP2TestPeer.endHeaders == 0
        }
        var fields: [(name: String, value: String)] = []
        var position = 0
        while true {
            var field = nghttp2_nv()
            var flags: Int32 = 0
            let count = block.withUnsafeBufferPointer {
                nghttp2_hd_inflate_hd2(inflater, &field, &flags, $0.baseAddress! + position, $0.count - position, 1)
            }
            precondition(count >= 0, "a head that cannot be read")
            position += count
            if flags & Int32(NGHTTP2_HD_INFLATE_EMIT.rawValue) != 0 {
                fields.append(
                    (HTTP2TestPeer.string(field.name, field.namelen), HTTP2TestPeer.string(field.value, field.valuelen))
                )
            }
            if flags & Int32(NGHTTP2_HD_INFLATE_FINAL.rawValue) != 0 { break }
        }
        nghttp2_hd_inflate_end_headers(inflater)
        return fields
    }

    private static func string(_ start: UnsafeMutablePointer<UInt8>?, _ count: Int) -> String {
        String(decoding: UnsafeBufferPointer(start: start, count: count), as: UTF8.self)
    }
}
