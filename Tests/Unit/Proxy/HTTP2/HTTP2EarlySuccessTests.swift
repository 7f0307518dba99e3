import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Backends that confirm an upload over HTTP/2 before they have read it.
@Suite struct HTTP2EarlySuccessTests {
    private typealias Frame = HTTP2TestPeer.Frame

    private let log: TestLog

    init() throws { log = try TestLog(.json) }

    private func gateway(_ backend: TestBackend, route: String = "") throws -> TestGateway {
        let upstreams = "upstreams: [{ name: 'main', protocol: 'http2', backends: ['\(backend.address)'] }]"
        let routes = "{ path: '/', upstream: 'main', \(route) }"
        return try TestGateway(RouteFile.read(routes, upstreams), options: log.options, acceptsHTTP2: true)
    }

    private static func head(bodyBytes: Int) -> String {
        "PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: \(bodyBytes)\r\n\r\n"
    }

    private static func success(on stream: UInt32) -> Frame {
        let flags = HTTP2TestPeer.endHeaders | HTTP2TestPeer.endStream
        return Frame(.headers, flags: flags, stream: stream, HTTP2TestPeer.headerBlock([(":status", "202")]))
    }

    /// Confirms each request at once, and records its body if that arrives whole.
    private static func readingBackend() throws -> TestBackend {
        try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            while true {
                let stream = try peer.next(.headers).stream
                try peer.send(success(on: stream))
                var (body, isEnded) = ([UInt8](), false)
                while !isEnded {
                    let frame = try peer.next(.data, on: stream)
                    body += frame.payload
                    isEnded = frame.endsStream
                    if frame.payload.isEmpty { continue }
                    let increment = Frame.number(UInt32(frame.payload.count))
                    try peer.send(Frame(.windowUpdate, increment), Frame(.windowUpdate, stream: stream, increment))
                }
                backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
            }
        }
    }

    /// The sizes lie within the first window, just beyond it, and far beyond it.
    @Test(arguments: [4, 70_000, 2_000_000], ["", "buffering: true"])
    func theUploadArrivesWhole(size: Int, route: String) throws {
        let backend = try Self.readingBackend()
        let gateway = try gateway(backend, route: route)
        let client = try gateway.connect()
        for count in 1...2 {
            try client.send(Self.head(bodyBytes: size))
            let early = route.isEmpty ? try client.readMessage() : nil
            try client.send([UInt8](repeating: 0x61, count: size))
            let response = try early ?? client.readMessage()
            #expect(response.status == 202 && response["Connection"] == nil)
            #expect(backend.waitForRequests(count) && backend.requests.last?.body.count == size)
        }
        #expect(try log.lines(2, gateway).allSatisfy { $0.hasSuffix("\"reason\":null}") })
    }

    @Test(arguments: [false, true], ["", "buffering: true"])
    func anUploadOutlivesAnHTTP2ClientThatHasSentIt(sendsGoAway: Bool, route: String) throws {
        let backend = try TestBackend { socket, backend in
            let noWindow = HTTP2TestPeer.setting(4, 0)
            let peer = try HTTP2TestPeer(serving: socket, settings: noWindow)
            let stream = try peer.next(.headers).stream
            try peer.send(Self.success(on: stream))
            guard backend.waitForRelease() else { return }
            try peer.send(Frame(.windowUpdate, stream: stream, Frame.number(100)))
            let body = try peer.next(.data, on: stream).payload
            backend.record(TestSocket.Message(startLine: "", fields: [], body: body, rawBody: []))
        }
        let gateway = try gateway(backend, route: route)
        let client = try HTTP2TestPeer(gateway)
        try client.sendRequest(1, HTTP2TestPeer.post("/", [("content-length", "4")]), ends: false)
        try client.send(Frame(.data, flags: HTTP2TestPeer.endStream, stream: 1, Array("body".utf8)))
        #expect(try client.readResponse(1).status == 202)
        if sendsGoAway { try client.send(Frame(.goAway, Frame.number(0) + Frame.number(0))) }
        client.socket.shutdownWrite()
        // The only worker has seen the client leave by the time that it responds to a later one.
        let later = try gateway.connect()
        try later.send("TRACE / HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(try later.readMessage().status == 501)
        backend.release()
        #expect(backend.waitForRequests(1) && backend.requests.first?.text == "body")
        #expect(throws: Never.self, "the gateway closes the connection") { _ = try client.socket.readToEnd() }
    }

    @Test func anUploadThatItsClientAbandonsIsLogged() throws {
        let backend = try Self.readingBackend()
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(Self.head(bodyBytes: 8) + "half")
        #expect(try client.readMessage().status == 202)
        client.shutdownWrite()
        #expect(try log.lines(1, gateway)[0].hasSuffix("\"reason\":\"incomplete-request\"}"))
    }

    @Test func aResetThatComesWithTheResponseEndsTheUpload() throws {
        let backend = try TestBackend { socket, _ in
            let peer = try HTTP2TestPeer(serving: socket)
            let stream = try peer.next(.headers).stream
            try peer.send(Self.success(on: stream), Frame(.reset, stream: stream, Frame.number(0)))
            _ = try peer.next(.goAway)
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(Self.head(bodyBytes: 8) + "half")
        let response = try client.readMessage()
        #expect(response.status == 202 && response["Connection"] == "close")
        #expect(try client.readToEnd().isEmpty)
        #expect(try log.lines(1, gateway)[0].hasSuffix("\"reason\":null}"))
    }

    /// The codes are NO_ERROR and INTERNAL_ERROR.
    @Test(arguments: [(UInt32(0), "null"), (2, "\"incomplete-request\"")])
    func afterALaterResetTheClientKeepsItsConnection(code: UInt32, reason: String) throws {
        let backend = try TestBackend { socket, backend in
            let peer = try HTTP2TestPeer(serving: socket)
            let head = try peer.next(.headers)
            _ = try peer.inflate(head)
            let stream = head.stream
            try peer.send(Self.success(on: stream))
            if backend.waitForRelease() { try peer.send(Frame(.reset, stream: stream, Frame.number(code))) }
            try peer.respond(try peer.readRequest(), "next")
            _ = try peer.next(.goAway)
        }
        let gateway = try gateway(backend)
        let client = try gateway.connect()
        try client.send(Self.head(bodyBytes: 200_000))
        #expect(try client.readMessage().status == 202)
        backend.release()
        try client.send([UInt8](repeating: 0x61, count: 200_000))
        #expect(try client.get().text == "next")
        #expect(try log.lines(2, gateway)[0].hasSuffix("\"reason\":\(reason)}"))
    }
}
