import CNGHTTP2
import Gateway
import Posix
import Testing

/// Tests which HTTP/2 heads are accepted (RFC 9113 section 8), by comparison with libnghttp2.
@Suite struct HTTP2HeadValidatorTests {
    private typealias Fields = [(String, String)]

    private static let request = [
        (":method", "GET"), (":method", "HEAD"), (":method", "CONNECT"), (":method", "OPTIONS"), (":method", "G T"),
        (":scheme", "https"), (":scheme", "http"), (":scheme", ""), (":path", "/"), (":path", "*"), (":path", "/a b"),
        (":path", ""), (":authority", "test"), (":authority", "te st"), (":protocol", "websocket"), (":status", "200"),
        (":own", "1"), ("host", "test"), ("host", ""),
    ]
    private static let response = [
        (":status", "200"), (":status", "204"), (":status", "304"), (":status", "103"), (":status", "101"),
        (":status", "20"), (":status", "2x0"), (":status", ""), (":path", "/"), ("host", "test"),
    ]
    private static let others = [
        ("te", "trailers"), ("te", "Trailers"), ("te", "gzip"), ("connection", "close"), ("keep-alive", "1"),
        ("upgrade", "h2c"), ("proxy-connection", "close"), ("transfer-encoding", "chunked"), ("content-length", "0"),
        ("content-length", "5"), ("content-length", "+0"), ("content-length", ""), ("x-own", "1"), ("x-own", " 1"),
        ("x-own", "1 "), ("x-own", "1\r\n2"), ("x-own", "a\tb"), ("x-own", ""), ("X-Own", "1"), ("x own", "1"),
        ("x:own", "1"), ("", "1"), ("priority", "u=1"), ("accept", "*/*"),
    ]
    private static let whole = [(":method", "GET"), (":scheme", "https"), (":path", "/"), (":authority", "test")]

    @Test(arguments: [false, true]) func theyAreTheLibrarys(isRequest: Bool) throws {
        var dice = RandomSource(seed: 7)
        let special = isRequest ? Self.request : Self.response
        for round in 0..<6000 {
            var fields: Fields = []
            // Most heads are valid except for one or two fields.
            let isNearlyWhole = round % 3 > 0
            if isNearlyWhole { fields = isRequest ? Self.whole : [Self.response[Int(dice.below(4))]] }
            for _ in 0..<dice.below(isNearlyWhole ? 3 : 7) {
                let pool = dice.below(2) == 0 ? special : Self.others
                let field = pool[Int(dice.below(UInt32(pool.count)))]
                let isReplaced = dice.below(2) == 0 && !fields.isEmpty
                let place = Int(dice.below(UInt32(fields.count + 1)))
                if isReplaced { fields[min(place, fields.count - 1)] = field } else { fields.insert(field, at: place) }
            }
            let own = try Self.judge(fields, isRequest: isRequest)
            let isTaken = isRequest ? Self.takesRequest(fields) : Self.takesResponse(fields)
            // The gateway additionally rejects ambiguous heads.
            #expect(isTaken ? own.isSound : !own.isSound || own.isAmbiguous, "\(fields)")
        }
    }

    private static func judge(_ fields: Fields, isRequest: Bool) throws -> (isSound: Bool, isAmbiguous: Bool) {
        var rules = HTTP2HeadValidator(isRequest ? .request : .response)
        var (decoder, text) = (HPACKDecoder(), HTTP2ToHTTP1Request(headBytes: 4096))
        let texts = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer {
            decoder.deallocate()
            text.deallocate()
            texts.deallocate()
        }
        text.begin()
        var isSound = true
        try HTTP2TestPeer.block(fields).withUnsafeBytes { block in
            var position = 0
            while let field = try decoder.next(block, at: &position, texts) {
                if case .isMalformed = rules.judge(field) { isSound = false }
                if isSound { text.add(field.name, field.value) }
            }
        }
        let length = rules.bodyLength(toHead: false) ?? 0
        if isSound { _ = text.endFields() }
        return (isSound && rules.isWhole(isEnd: true) && length == 0, text.isAmbiguous)
    }

    private static let greeting = HTTP2TestPeer.Frame(.settings).bytes

    private static func takesRequest(_ fields: Fields) -> Bool {
        takes(fields, behind: HTTP2TestPeer.preface + greeting) { callbacks, context in
            var session: OpaquePointer?
            nghttp2_session_server_new(&session, callbacks, context)
            var setting = nghttp2_settings_entry(settings_id: 8, value: 1)
            nghttp2_submit_settings(session, 0, &setting, 1)
            return session
        }
    }

    private static func takesResponse(_ fields: Fields) -> Bool {
        takes(fields, behind: greeting) { callbacks, context in
            var session: OpaquePointer?
            nghttp2_session_client_new(&session, callbacks, context)
            var bytes = Array(whole.map { $0.0 + $0.1 }.joined().utf8)
            bytes.withUnsafeMutableBufferPointer { bytes in
                var start = bytes.baseAddress!
                let fields = whole.map { name, value in
                    defer { start += name.utf8.count + value.utf8.count }
                    return nghttp2_nv(
                        name: start, value: start + name.utf8.count, namelen: name.utf8.count,
                        valuelen: value.utf8.count,
                        flags: 0)
                }
                _ = nghttp2_submit_request(session, nil, fields, fields.count, nil, nil)
            }
            var frame: UnsafePointer<UInt8>?
            while nghttp2_session_mem_send(session, &frame) > 0 {}
            return session
        }
    }

    /// Returns whether libnghttp2 accepts the fields as a head that ends its stream.
    private static func takes(
        _ fields: Fields, behind greeting: [UInt8],
        _ make: (OpaquePointer?, UnsafeMutableRawPointer) -> OpaquePointer?
    ) -> Bool {
        var callbacks: OpaquePointer?
        nghttp2_session_callbacks_new(&callbacks)
        defer { nghttp2_session_callbacks_del(callbacks) }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, context in
            let isHead = frame?.pointee.hd.type == UInt8(NGHTTP2_HEADERS.rawValue)
            if isHead { context?.storeBytes(of: true, as: Bool.self) }
            return 0
        }
        let isTaken = UnsafeMutablePointer<Bool>.allocate(capacity: 1)
        isTaken.initialize(to: false)
        defer { isTaken.deallocate() }
        let session = make(callbacks, isTaken)
        defer { nghttp2_session_del(session) }
        let bytes = greeting + HTTP2TestPeer.Frame(.headers, flags: 5, stream: 1, HTTP2TestPeer.block(fields)).bytes
        #expect(nghttp2_session_mem_recv(session, bytes, bytes.count) == bytes.count)
        return isTaken.pointee
    }

    @Test(arguments: [
        ("", 3, false), ("u=0, i", 0, true), ("i", 3, true), ("i=?0, u=7", 7, false), ("u=8", 3, false),
        ("u=1;a=b,i=?1", 1, true),
        ("other, u=2", 2, false),
    ])
    func prioritiesAreRead(text: String, urgency: UInt8, isIncremental: Bool) {
        let priority = Array(text.utf8).withUnsafeBytes { StreamPriority($0) }
        #expect(priority.urgency == urgency && priority.isIncremental == isIncremental)
    }
}
