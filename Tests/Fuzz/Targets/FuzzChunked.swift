/// Fuzzes a chunked body. Decoding it at once and in pieces must give the same outcome.
func fuzzChunked(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    let input = UnsafeRawBufferPointer(start: data, count: size)
    Input.withCopy(input) { checkBody($0, .chunked) }
    Input.withCopy(input) { checkBody($0, .chunked, from: .backend) }
    return 0
}
