import HTTP
import Posix
import Testing

/// Tests the translation of HTTP/2 requests to HTTP/1.1.
@Suite struct HTTP2ToHTTP1RequestTests {
    private static func text(
        _ fields: [(String, String)], isEnd: Bool = true, headBytes: Int = 32 << 10
    ) -> (text: String, request: HTTP2ToHTTP1Request) {
        var request = HTTP2ToHTTP1Request(maxHeadBytes: headBytes)
        defer { request.deallocate() }
        request.reset()
        for (name, value) in fields {
            Array(name.utf8).withUnsafeBytes { name in Array(value.utf8).withUnsafeBytes { request.add(name, $0) } }
        }
        let key = request.endFields().isTunnel ? WebSocketKey(0, 0) : nil
        request.finish(endsStream: isEnd, key: key)
        return (String(decoding: request.bytes, as: UTF8.self), request)
    }

    private static let get = [(":method", "GET"), (":scheme", "https"), (":authority", "test"), (":path", "/a?b")]

    @Test func pseudoFieldsBecomeRequestLineAndHost() {
        let (text, request) = Self.text(Self.get + [("accept", "*/*")])
        #expect(text == "GET /a?b HTTP/1.1\r\nhost: test\r\naccept: */*\r\n\r\n")
        #expect(request.traits == HTTP2ToHTTP1Request.StreamTraits())
        #expect(Self.text(Self.get).text == "GET /a?b HTTP/1.1\r\nhost: test\r\n\r\n")
    }

    @Test func bodyWithoutALengthIsChunked() {
        let chunked = Self.text(Self.get, isEnd: false)
        #expect(chunked.text.hasSuffix("transfer-encoding: chunked\r\n\r\n"))
        #expect(chunked.request.traits.isChunked)
        let fixedLength = Self.text(Self.get + [("content-length", "3")], isEnd: false)
        #expect(fixedLength.text.hasSuffix("content-length: 3\r\n\r\n"))
        #expect(!fixedLength.request.traits.isChunked)
    }

    @Test func conflictingHostsAreAmbiguous() {
        #expect(Self.text(Self.get + [("host", "TEST")]).text == Self.text(Self.get).text)
        #expect(!Self.text(Self.get + [("host", "TEST")]).request.isAmbiguous)
        #expect(Self.text(Self.get + [("host", "other")]).request.isAmbiguous)
        let named = Self.get.filter { $0.0 != ":authority" } + [("host", "test")]
        #expect(Self.text(named).text == Self.text(Self.get).text)
        let absolute = [(":method", "GET"), (":scheme", "https"), (":authority", "test"), (":path", "http://other/")]
        #expect(Self.text(absolute).request.isAmbiguous)
    }

    @Test func webSocketBecomesAnUpgrade() {
        let fields = [
            (":method", "CONNECT"), (":protocol", "websocket"), (":scheme", "https"), (":path", "/chat"),
            (":authority", "test"), ("sec-websocket-version", "13"), ("sec-websocket-key", "own"),
        ]
        let (text, request) = Self.text(fields, isEnd: false)
        #expect(request.traits.isTunnel)
        #expect(text.hasPrefix("GET /chat HTTP/1.1\r\nhost: test\r\nsec-websocket-version: 13\r\n"))
        #expect(text.hasSuffix("upgrade: websocket\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"))
    }

    @Test func oversizedHeadIsNeverTerminated() {
        let long = String(repeating: "a", count: 3000)
        for fields in [
            Self.get + [("x-long", long), ("x-own", "1")], Self.get + [("cookie", long)],
            [(":method", "GET"), (":scheme", "https"), (":path", "/" + long)],
        ] {
            let text = Self.text(fields, headBytes: 1024).text
            #expect(text.utf8.count > 1024)
            #expect(!text.contains("\r\n\r\n"))
        }
    }

    /// Uses the key and the accept value of RFC 6455 section 1.3.
    @Test func verifiesWebSocketAcceptValue() {
        let key = WebSocketKey(0x7468_6520_7361_6d70, 0x6c65_206e_6f6e_6365)
        key.withBytes { #expect($0.elementsEqual("dGhlIHNhbXBsZSBub25jZQ==".utf8)) }
        Array("s3pPLMBiTxaQ9kYGzzhZRbK+xOo=".utf8).withUnsafeBytes { #expect(key.isAccepted(by: $0)) }
        Array("s3pPLMBiTxaQ9kYGzzhZRbK+xOp=".utf8).withUnsafeBytes { #expect(!key.isAccepted(by: $0)) }
    }

    @Test func floodGuardAllowsSteadyRateAndStopsFloods() {
        var flood = HTTP2FloodDetector()
        let start = Instant(nanoseconds: 10_000_000_000)
        // A client may cancel 200 requests per second indefinitely.
        var isAllowed = true
        for second in 0..<100 {
            for _ in 0..<200 { isAllowed = flood.record(.resets, at: start + .seconds(UInt64(second))) && isAllowed }
        }
        #expect(isAllowed)
        var count = 0
        while flood.record(.resets, at: start + .seconds(100)) { count += 1 }
        #expect(1000...4000 ~= count)
        let isPingAllowed = flood.record(.pings, at: start + .seconds(100))
        let isAllowedLater = flood.record(.resets, at: start + .seconds(110))
        #expect(isPingAllowed && isAllowedLater)
    }
}
