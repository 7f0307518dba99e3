import HTTP
import Model

/// Fuzzes an untrusted bearer token. The input is parsed as it is, and again as a JWT header and claims that are split
/// at the offset in the first byte.
func fuzzJWT(_ bytes: [UInt8]) {
    checkToken(bytes)
    if let value = JSONValue(bytes) {
        check(JSONValue(Array(value.text.utf8))?.text == value.text, "JSON changes when it is written and read again")
    }
    guard let first = bytes.first else { return }
    let text = bytes.dropFirst()
    let parts: [[UInt8]] = [Array(text.prefix(Int(first))), Array(text.dropFirst(Int(first))), [1, 2, 3]]
    checkToken(Array(parts.map { Base64.url.encode($0) }.joined(separator: ".").utf8))
}

private func checkToken(_ text: [UInt8]) {
    guard let token = JWT(text) else { return }
    check(text.count <= JWT.maxLength, "an oversized token was accepted")
    for name in ["aud", "scope", "realm_access.roles", "", "."] {
        let strings = token.claims.strings(name)
        let elements = token.claims.list(name, separatedBy: JWTClaims.defaultSeparators(of: name))
        check(!elements.contains(""), "a list claim has an empty element")
        check(!strings.isEmpty || elements.isEmpty, "a claim without a value has elements")
    }
    if let seconds = token.claims.numericDate("exp") { check(seconds.isFinite, "the expiry is not finite") }
}
