import Control
import HTTP
import Testing

/// Tests how health checks and drills find the status code of a response.
@Suite struct FinalStatusTests {
    private func status(of text: String) throws(HTTPError) -> Int? {
        var input = Array(text.utf8)
        return try ResponseParser.finalStatus(in: &input, fields: HeaderFieldTable())
    }

    @Test(arguments: [
        ("HTTP/1.1 200 OK\r\n", 200), ("HTTP/1.0 404 \r\n", 404), ("HTTP/1.1 204\r\n", 204), ("HTTP/1.1 999 no", 999),
        ("HTTP/1.1 200\nX", 200), ("HTTP/1.1 200 OK", 200), ("HTTP/1.1 200\tOK\r\n", 200), ("HTTP/1.2 200 OK", 200),
    ])
    func needsOnlyTheStatusCode(text: String, expected: Int) throws { #expect(try status(of: text) == expected) }

    @Test(arguments: [
        "\r\nno colon\r\n\r\n", "\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", "\r\nServer: unfinished",
        "\0\r\r\n\r\n",
    ])
    func ignoresAMalformedHead(rest: String) throws { #expect(try status(of: "HTTP/1.1 200 OK" + rest) == 200) }

    @Test func ignoresTheSizeOfTheHead() throws {
        #expect(try status(of: "HTTP/1.1 200 OK\r\n" + String(repeating: "Name: value\r\n", count: 10_000)) == 200)
    }

    @Test(arguments: [
        "", "HTT", "HTTP/1.1 20", "HTTP/1.1 200", "HTTP/1.1 103 Early Hints\r\n",
        "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n",
    ])
    func waitsForMoreInput(text: String) throws { #expect(try status(of: text) == nil) }

    @Test(arguments: [
        "SSH-2.0-OpenSSH", "+OK", "HTTP/2.0 200 OK", "HTTP/1.1 099 no", "HTTP/1.1 2000 OK", "HTTP/1.x 200 OK",
        "HTTP/1.1  200 OK", "HTTP/1.1 200-OK", "HTTP/1.1 100 Continue\r\n\r\nSSH-2.0-",
    ])
    func rejectsOtherInput(text: String) { #expect(throws: HTTPError.self) { try status(of: text) } }

    @Test(arguments: [
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 X\n\nHTTP/1.1 503 X\r\n", 503),
        ("HTTP/1.1 103 Early Hints\r\nLink : </a>,\r\n </b>\r\n\r\nHTTP/1.1 200 OK", 200),
        ("HTTP/1.1 101 Switching Protocols\r\n\r\n", 101),
    ])
    func skipsInterimResponses(text: String, expected: Int) throws { #expect(try status(of: text) == expected) }

    @Test func rejectsAnOversizedInterimResponse() {
        let text = "HTTP/1.1 103 Early Hints\r\nLink: " + String(repeating: "a", count: 70_000)
        #expect(throws: HTTPError.headTooLarge) { try status(of: text) }
    }
}
