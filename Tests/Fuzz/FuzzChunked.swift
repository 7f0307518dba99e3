/// A chunked body, decoded whole and in pieces with the same outcome.
func fuzzChunked(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    let input = UnsafeRawBufferPointer(start: data, count: size)
    Input.withCopy(input) { checkBody($0, .chunked) }
    Input.withCopy(input) { checkBody($0, .chunked, from: .backend) }
    return 0
}
