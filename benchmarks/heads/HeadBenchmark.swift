import HTTP
import Posix

/// Measures the time to parse and write one head.
@main
enum HeadBenchmark {
    static func main() {
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: 8192, alignment: 1)
        defer { output.deallocate() }
        var (request, response) = (Array(browserHead.utf8), Array(responseHead.utf8))
        request.withUnsafeMutableBytes { measureRequest($0, output) }
        response.withUnsafeMutableBytes { measureResponse(UnsafeRawBufferPointer($0), output) }
        measureExchange()
    }

    private static func measureRequest(_ bytes: UnsafeMutableRawBufferPointer, _ output: UnsafeMutableRawBufferPointer)
    {
        let fields = HeaderFieldTable()
        func parse() -> HeadParseResult<RequestHead> {
            var progress = HeadParseProgress()
            return RequestParser.parse(bytes, fields: fields, progress: &progress)
        }
        let parsed = nanosecondsPerCall { parse() }
        guard case .complete(let head) = parse() else { fatalError("the sample request is invalid") }
        let context = ForwardingContext(
            client: IPAddress("192.0.2.7")!, scheme: .http, backend: SocketAddress("127.0.0.1:9000")!)
        let source = UnsafeRawBufferPointer(bytes)
        let written = nanosecondsPerCall {
            RequestHeadWriter.write(head, of: source, fields: fields, context: context, into: output)
        }
        print("request head of \(bytes.count) bytes: parse \(parsed) ns, write \(written) ns")
    }

    private static func measureResponse(_ bytes: UnsafeRawBufferPointer, _ output: UnsafeMutableRawBufferPointer) {
        let fields = HeaderFieldTable()
        func parse() -> HeadParseResult<ResponseHead> {
            var progress = HeadParseProgress()
            return ResponseParser.parse(bytes, to: .get, fields: fields, progress: &progress)
        }
        let parsed = nanosecondsPerCall { parse() }
        guard case .complete(let head) = parse() else { fatalError("the sample response is invalid") }
        let settings = ResponseHeadWriteOptions(
            framing: .length(128), announcesClose: false, clientVersion: .http11, date: HTTPDate(.now()))
        let written = nanosecondsPerCall {
            ResponseHeadWriter.write(head, of: bytes, fields: fields, settings: settings, into: output)
        }
        print("response head of \(bytes.count) bytes: parse \(parsed) ns, write \(written) ns")
    }

    private static func measureExchange() {
        let elapsed = nanosecondsPerCall {
            var exchange = Exchange(opaque(RequestTraits()))
            _ = exchange.handle(.connected)
            _ = exchange.handle(.response(ResponseTraits()))
            _ = exchange.handle(.responseBody)
            return exchange.handle(.responseEnd(isClean: true))
        }
        print("exchange of four events: \(elapsed) ns")
    }

    /// Returns the best of many short rounds, to exclude interference from other processes.
    private static func nanosecondsPerCall<Result>(_ work: () -> Result) -> Int {
        let repetitions = 500
        return (0..<1000).map { _ in
            let start = Instant.now()
            for _ in 0..<repetitions { _ = opaque(work()) }
            return Int((Instant.now() - start).count) / repetitions
        }.min()!
    }

    /// Hides a value from the optimizer, which could otherwise precompute or remove the measured work.
    @inline(never) @_optimize(none)
    private static func opaque<Value>(_ value: Value) -> Value { value }

    private static let browserHead = """
        GET /api/v1/items/12345?expand=owner&limit=50 HTTP/1.1\r
        Host: www.example.com\r
        Connection: keep-alive\r
        sec-ch-ua: "Chromium";v="128", "Not;A=Brand";v="24", "Google Chrome";v="128"\r
        sec-ch-ua-mobile: ?0\r
        sec-ch-ua-platform: "Linux"\r
        Upgrade-Insecure-Requests: 1\r
        User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/128.0 Safari/537.36\r
        Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8\r
        Sec-Fetch-Site: none\r
        Sec-Fetch-Mode: navigate\r
        Accept-Encoding: gzip, deflate, br, zstd\r
        Accept-Language: en-US,en;q=0.9,de;q=0.8\r
        Cookie: session=8f14e45fceea167a5a36dedd4bea2543; theme=dark\r
        \r\n
        """

    private static let responseHead = """
        HTTP/1.1 200 OK\r
        Server: nginx/1.22.1\r
        Date: Sun, 06 Nov 1994 08:49:37 GMT\r
        Content-Type: application/json\r
        Content-Length: 128\r
        Connection: keep-alive\r
        ETag: "5e8f8f8f-80"\r
        Cache-Control: max-age=60\r
        \r\n
        """
}
