/// Fuzzes an untrusted bearer token. The input is parsed as it is, and again as a JWT header and claims that are split
/// at the offset in the first byte.
func fuzzTokens(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    let bytes = Array(UnsafeBufferPointer(start: data, count: size))
    read(bytes)
    guard let first = bytes.first else { return 0 }
    let text = bytes.dropFirst()
    let parts: [[UInt8]] = [Array(text.prefix(Int(first))), Array(text.dropFirst(Int(first))), [1, 2, 3]]
    read(Array(parts.map { Base64.url.encode($0) }.joined(separator: ".").utf8))
    return 0
}

private func read(_ text: [UInt8]) {
    guard let token = JWT(text) else { return }
    check(text.count <= JWT.longest, "a token that is too long")
    for name in ["aud", "scope", "realm_access.roles", "", "."] {
        let (texts, words) = (token.claims.texts(name), token.claims.words(name))
        check(!words.contains(""), "an empty word")
        check(!texts.isEmpty || words.isEmpty, "words of nothing")
    }
    if let seconds = token.claims.seconds("exp") { check(seconds.isFinite, "an endless token") }
}
