import HTTP
import Posix
import Testing

@testable import GatewayTestKit

/// Tests how request and response heads are rewritten when they are forwarded.
@Suite struct ForwardingTests {
    private let context = ForwardingContext.example

    @Test func stripsHopByHopFieldsAndAddsForwardingFields() throws {
        let message = """
            GET /a/../b?x=1 HTTP/1.1\r
            Host: example.com\r
            User-Agent: test\r
            Connection: keep-alive, X-Secret\r
            X-Secret: 1\r
            X-Forwarded-For: 198.51.100.1\r
            X-Forwarded-Proto: https\r
            TE: gzip\r
            Accept: */*\r
            \r\n
            """
        #expect(
            try forwarded(request: message, context) == """
                GET /b?x=1 HTTP/1.1\r
                Host: example.com\r
                User-Agent: test\r
                Accept: */*\r
                X-Real-IP: 192.0.2.7\r
                X-Forwarded-For: 192.0.2.7\r
                X-Forwarded-Proto: http\r
                X-Forwarded-Host: example.com\r
                X-Forwarded-Port: 80\r
                \r\n
                """)
    }

    @Test func http10RequestWithoutHostUsesBackendAddress() throws {
        #expect(
            try forwarded(request: "GET / HTTP/1.0\r\n\r\n", context) == """
                GET / HTTP/1.1\r
                Host: 127.0.0.1:9000\r
                X-Real-IP: 192.0.2.7\r
                X-Forwarded-For: 192.0.2.7\r
                X-Forwarded-Proto: http\r
                \r\n
                """)
    }

    @Test func absoluteTargetReplacesHost() throws {
        let message = "POST http://b.example:81?q HTTP/1.1\r\nHost: a.example\r\nContent-Length: 007\r\n\r\n"
        #expect(
            try forwarded(request: message, context) == """
                POST /?q HTTP/1.1\r
                Host: b.example:81\r
                X-Real-IP: 192.0.2.7\r
                X-Forwarded-For: 192.0.2.7\r
                X-Forwarded-Proto: http\r
                X-Forwarded-Host: b.example:81\r
                X-Forwarded-Port: 81\r
                Content-Length: 7\r
                \r\n
                """)
    }

    @Test(arguments: [0, 9, 10, 105, 4_294_967_296, 999_999_999_999_999_999, UInt64(Int64.max)])
    func forwardsContentLengthOfAnySize(length: UInt64) throws {
        let message = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: \(length)\r\n\r\n"
        #expect(try forwarded(request: message, context).hasSuffix("\r\nContent-Length: \(length)\r\n\r\n"))
    }

    @Test func forwardsUpgradeToNextHop() throws {
        let message = "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-X: 1\r\n\r\n"
        #expect(
            try forwarded(request: message, context) == """
                GET / HTTP/1.1\r
                Host: a\r
                Sec-X: 1\r
                X-Real-IP: 192.0.2.7\r
                X-Forwarded-For: 192.0.2.7\r
                X-Forwarded-Proto: http\r
                X-Forwarded-Host: a\r
                X-Forwarded-Port: 80\r
                Connection: upgrade\r
                Upgrade: websocket\r
                \r\n
                """)
    }

    @Test func responseOfUnknownLengthIsChunkedForTheClient() throws {
        let message = "HTTP/1.0 200 OK\r\nServer: x\r\nConnection: close, X-A\r\nX-A: 1\r\nKeep-Alive: 5\r\n\r\n"
        let settings = ResponseHeadWriteOptions(
            framing: .chunked, announcesClose: false, clientVersion: .http11,
            date: HTTPDate(WallTime(millisecondsSince1970: 784_111_777_000)))
        #expect(
            try forwarded(response: message, settings) == """
                HTTP/1.1 200 OK\r
                Server: x\r
                Date: Sun, 06 Nov 1994 08:49:37 GMT\r
                Via: 1.0 gwnode\r
                Transfer-Encoding: chunked\r
                \r\n
                """)
    }

    @Test(arguments: ["::", "::1", "2001:db8::1", "2001:db8:0:1:1:1:1:1", "fe80::1:0:0:2", "1:2:3:4:5:6:7:8", "1::"])
    func clientAddressFollowsRFC5952(text: String) throws {
        var context = context
        context.client = try #require(IPAddress(text))
        let result = try forwarded(request: "GET / HTTP/1.1\r\nHost: a\r\n\r\n", context)
        #expect(result.contains("X-Forwarded-For: \(text)\r\n"))
    }

    @Test func returnsNilIfBufferIsTooSmall() throws {
        let message = Message("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        let head = try message.requestHead()
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 40, alignment: 1)
        defer { buffer.deallocate() }
        #expect(
            RequestHeadWriter.write(
                head, of: UnsafeRawBufferPointer(message.bytes), fields: message.fields, context: context, into: buffer)
                == nil)
    }

    private func forwarded(request text: String, _ context: ForwardingContext) throws -> String {
        let message = Message(text)
        let head = try message.requestHead()
        return try #require(message.rewritten(head, context))
    }

    private func forwarded(response text: String, _ settings: ResponseHeadWriteOptions) throws -> String {
        let message = Message(text)
        let head = try message.responseHead(to: .get)
        return try #require(message.rewritten(head, settings))
    }
}
