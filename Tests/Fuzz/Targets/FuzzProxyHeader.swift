import HTTP
import Posix

/// Fuzzes a PROXY header. Every prefix must parse as `incomplete` or like the full input, and a parsed header must
/// survive being written and parsed again.
func fuzzProxyHeader(_ input: UnsafeRawBufferPointer) {
    Input.withCopy(input) { copy in
        let input = UnsafeRawBufferPointer(copy)
        let outcome = ProxyHeaderParser.parse(input.bytes)
        for count in 0..<min(input.count, 300) {
            let part = ProxyHeaderParser.parse(UnsafeRawBufferPointer(rebasing: input[..<count]).bytes)
            check(part == .incomplete || part == outcome, "\(part) after \(count) bytes, \(outcome) after all")
        }
        guard case .complete(let header) = outcome else { return }
        check(
            header.byteCount <= min(input.count, ProxyHeader.maximumBytes),
            "the header is longer than the input or the limit")
        if let client = header.client { checkRoundTrip(client) }
    }
}

private func checkRoundTrip(_ client: SocketAddress) {
    for version in ProxyHeaderVersion.allCases {
        for server in [IPAddress(v4: 0x0a00_0001), IPAddress(high: 0x2001_0db8 << 32, low: 1)] {
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: ProxyHeaderWriter.maxBytes, alignment: 1)
            defer { buffer.deallocate() }
            let count = ProxyHeaderWriter.write(
                version, client: client, server: SocketAddress(ip: server, port: 443), into: buffer)
            let reparsed = ProxyHeaderParser.parse(UnsafeRawBufferPointer(rebasing: buffer[..<count]).bytes)
            check(reparsed == .complete(ProxyHeader(byteCount: count, client: client)), "\(reparsed) of \(client)")
        }
    }
}
