import Glibc
import HTTP

/// Fuzzes a regular expression, which is the first line, with the texts on the other lines. Matching must agree with
/// generated examples, with an equivalent expression and with the C library.
func fuzzRegex(_ input: [UInt8]) {
    let lines = input.split(separator: UInt8(ascii: "\n")).prefix(8).map { String(decoding: $0, as: UTF8.self) }
    guard let source = lines.first else { return }
    _ = RegexEnds(source)
    guard let regex = try? LinearRegex(source) else { return }
    var texts = [""] + lines.dropFirst()
    for text in texts {
        let example = regex.example(startingWith: text)
        check((example == text) == regex.matches(text), "a match is not its own shortest continuation")
        guard let example else { continue }
        check(example.utf8.starts(with: text.utf8) && regex.matches(example), "the example \(example) does not match")
        texts += [example, example + example, String(example.dropLast())]
    }
    let matches = texts.map(regex.matches)
    // The prefix moves the expression's states across the boundary between the two words of a state set.
    if let shifted = try? LinearRegex("x{62}(\(source))") {
        let prefix = String(repeating: "x", count: 62)
        check(texts.map { shifted.matches(prefix + $0) } == matches, "a prefix changes which of \(texts) match")
    }
    if isComparableWithPOSIX(source) { compareWithPOSIX(source, Array(zip(texts, matches))) }
}

private func isComparableWithPOSIX(_ source: String) -> Bool {
    let bytes = Array(source.utf8)
    // The C library needs exponential time to compile long or nested repetitions.
    guard bytes.count <= 64, bytes.allSatisfy({ 0x20..<0x7f ~= $0 }), bytes.count(where: "*+?{|".utf8.contains) <= 5,
        bytes.count(where: { $0 == UInt8(ascii: "{") }) <= 1,
        source.drop(while: { $0 != "{" }).split(whereSeparator: { !$0.isNumber }).allSatisfy({ Int($0) ?? .max <= 4 })
    else { return false }
    // POSIX has no escapes in character classes, and gives these sequences another meaning.
    let differences = ["+?", "}?", "[]", "[^]", "-[", "\\d", "\\D", "\\<", "\\>", "\\`", "\\'"]
    return !source.drop { $0 != "[" }.contains("\\") && !differences.contains { source.contains($0) }
}

private func compareWithPOSIX(_ source: String, _ results: [(text: String, isMatch: Bool)]) {
    var posix = regex_t()
    guard regcomp(&posix, "^(\(source))$", REG_EXTENDED | REG_NOSUB) == 0 else { return }
    defer { regfree(&posix) }
    for (text, isMatch) in results where !text.utf8.contains(0) {
        check((regexec(&posix, text, 0, nil, 0) == 0) == isMatch, "the C library disagrees on \(text)")
    }
}
