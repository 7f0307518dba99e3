import HTTP

/// Fuzzes a TLS ClientHello. A prefix must parse as `incomplete` or like the full input, a name may have only the
/// characters that the access log writes unescaped, and the result must not depend on how records divide the message.
func fuzzClientHello(_ input: [UInt8]) {
    let (result, name) = parseClientHello(input[...])
    var sizes = PieceSizeGenerator(input.count)
    var count = 0
    while count < input.count {
        let part = parseClientHello(input[..<count])
        check(part.0 == .incomplete || part == (result, name), "\(part) after \(count) bytes, \(result) after all")
        count += sizes.next()
    }
    guard case .complete = result else { return }
    check(name.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_.".utf8.contains), "the name is \(name)")
    var (rest, recordsOfOneByte) = (input[...], [UInt8]())
    while rest.count > 5 {
        let length = Int(rest[rest.startIndex + 3]) << 8 | Int(rest[rest.startIndex + 4])
        for byte in rest.dropFirst(5).prefix(length) { recordsOfOneByte += [22, 3, 1, 0, 1, byte] }
        rest = rest.dropFirst(5 + length)
    }
    check(parseClientHello(recordsOfOneByte[...]) == (result, name), "other records give another result")
}

private func parseClientHello(_ bytes: ArraySlice<UInt8>) -> (ClientHelloParser.Result, [UInt8]) {
    let name = UnsafeMutableRawBufferPointer.allocate(byteCount: ClientHelloParser.maximumNameBytes, alignment: 1)
    defer { name.deallocate() }
    var result = ClientHelloParser.Result.incomplete
    bytes.withUnsafeBytes { Input.withCopy($0) { result = ClientHelloParser.parse(.init($0), name: name) } }
    guard case .complete(let count) = result else { return (result, []) }
    return (result, Array(name[..<count]))
}
