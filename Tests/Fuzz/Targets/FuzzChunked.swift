import HTTP

/// Fuzzes a chunked body. Decoding it at once and in pieces must give the same outcome.
func fuzzChunked(_ input: UnsafeRawBufferPointer) {
    Input.withCopy(input) { checkBody($0, .chunked) }
    Input.withCopy(input) { checkBody($0, .chunked, from: .backend) }
}
