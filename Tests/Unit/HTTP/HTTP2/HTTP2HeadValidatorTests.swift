import CNGHTTP2
import HTTP
import Posix
import Testing

@testable import GatewayTestKit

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
    private static let validRequest = [
        (":method", "GET"), (":scheme", "https"), (":path", "/"), (":authority", "test"),
    ]

    @Test(arguments: [false, true]) func agreesWithNghttp2(isRequest: Bool) throws {
        var random = RandomSource(seed: 7)
        let special = isRequest ? Self.request : Self.response
        for round in 0..<6000 {
            var fields: Fields = []
            // Most heads are valid except for one or two fields.
            let isNearlyValid = round % 3 > 0
            if isNearlyValid { fields = isRequest ? Self.validRequest : [Self.response[Int(random.below(4))]] }
            for _ in 0..<random.below(isNearlyValid ? 3 : 7) {
                let pool = random.below(2) == 0 ? special : Self.others
                let field = pool[Int(random.below(UInt32(pool.count)))]
                let isReplaced = random.below(2) == 0 && !fields.isEmpty
                let index = Int(random.below(UInt32(fields.count + 1)))
                if isReplaced { fields[min(index, fields.count - 1)] = field } else { fields.insert(field, at: index) }
            }
            let result = try Self.validate(fields, isRequest: isRequest)
            let isAccepted = isRequest ? Self.nghttp2AcceptsRequest(fields) : Self.nghttp2AcceptsResponse(fields)
            // The gateway additionally rejects ambiguous heads.
            #expect(isAccepted ? result.isSound : !result.isSound || result.isAmbiguous, "\(fields)")
        }
    }

    private static func validate(_ fields: Fields, isRequest: Bool) throws -> (isSound: Bool, isAmbiguous: Bool) {
        var validator = HTTP2HeadValidator(isRequest ? .request : .response)
        var (decoder, text) = (HPACKDecoder(), HTTP2ToHTTP1Request(maxHeadBytes: 4096))
        let scratch = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer {
            decoder.deallocate()
            text.deallocate()
            scratch.deallocate()
        }
        text.reset()
        var isSound = true
        try HTTP2TestPeer.headerBlock(fields).withUnsafeBytes { block in
            var position = 0
            while let field = try decoder.next(block, at: &position, scratch) {
                if case .malformed = validator.check(field) { isSound = false }
                if isSound { text.add(field.name, field.value) }
            }
        }
        let length = validator.bodyLength(forHeadRequest: false) ?? 0
        if isSound { _ = text.endFields() }
        return (isSound && validator.isComplete(endsStream: true) && length == 0, text.isAmbiguous)
    }

    private static let preamble = HTTP2TestPeer.Frame(.settings).bytes

    private static func nghttp2AcceptsRequest(_ fields: Fields) -> Bool {
        nghttp2Accepts(fields, after: HTTP2TestPeer.preface + preamble) { callbacks, context in
            var session: OpaquePointer?
            nghttp2_session_server_new(&session, callbacks, context)
            var setting = nghttp2_settings_entry(settings_id: 8, value: 1)
            nghttp2_submit_settings(session, 0, &setting, 1)
            return session
        }
    }

    private static func nghttp2AcceptsResponse(_ fields: Fields) -> Bool {
        nghttp2Accepts(fields, after: preamble) { callbacks, context in
            var session: OpaquePointer?
            nghttp2_session_client_new(&session, callbacks, context)
            var bytes = Array(validRequest.map { $0.0 + $0.1 }.joined().utf8)
            bytes.withUnsafeMutableBufferPointer { bytes in
                var start = bytes.baseAddress!
                let fields = validRequest.map { name, value in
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
    private static func nghttp2Accepts(
        _ fields: Fields, after preamble: [UInt8],
        _ makeSession: (OpaquePointer?, UnsafeMutableRawPointer) -> OpaquePointer?
    ) -> Bool {
        var callbacks: OpaquePointer?
        nghttp2_session_callbacks_new(&callbacks)
        defer { nghttp2_session_callbacks_del(callbacks) }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, context in
            let isHead = frame?.pointee.hd.type == UInt8(NGHTTP2_HEADERS.rawValue)
            if isHead { context?.storeBytes(of: true, as: Bool.self) }
            return 0
        }
        let isAccepted = UnsafeMutablePointer<Bool>.allocate(capacity: 1)
        isAccepted.initialize(to: false)
        defer { isAccepted.deallocate() }
        let session = makeSession(callbacks, isAccepted)
        defer { nghttp2_session_del(session) }
        let bytes =
            preamble + HTTP2TestPeer.Frame(.headers, flags: 5, stream: 1, HTTP2TestPeer.headerBlock(fields)).bytes
        #expect(nghttp2_session_mem_recv(session, bytes, bytes.count) == bytes.count)
        return isAccepted.pointee
    }

    @Test(arguments: [
        ("", 3, false), ("u=0, i", 0, true), ("i", 3, true), ("i=?0, u=7", 7, false), ("u=8", 3, false),
        ("u=1;a=b,i=?1", 1, true),
        ("other, u=2", 2, false),
    ])
    func parsesPriorities(text: String, urgency: UInt8, isIncremental: Bool) {
        let priority = Array(text.utf8).withUnsafeBytes { StreamPriority($0) }
        #expect(priority.urgency == urgency && priority.isIncremental == isIncremental)
    }
}
