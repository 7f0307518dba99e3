import HTTP
import Posix

/// Fuzzes a response; the first input byte selects the request method. Parsing it at once and in pieces must give the
/// same outcome, and the forwarded head must parse again.
func fuzzResponse(_ bytes: UnsafeRawBufferPointer) {
    guard bytes.count > 0 else { return }
    let method = HTTPMethod.allCases[Int(bytes[0]) % HTTPMethod.allCases.count]
    let input = UnsafeRawBufferPointer(rebasing: bytes.dropFirst())
    Input.withCopy(input) { message in
        var progress = HeadParseProgress()
        let source = UnsafeRawBufferPointer(message)
        let outcome = ResponseParser.parse(source, to: method, fields: fields, progress: &progress)
        Input.withCopy(input) { pieces in
            let reparsed = Input.inPieces(pieces) {
                ResponseParser.parse(UnsafeRawBufferPointer($0), to: method, fields: otherFields, progress: &$1)
            }
            check("\(reparsed)" == "\(outcome)", "in pieces \(reparsed), at once \(outcome)")
        }
        guard case .complete(let head) = outcome else { return }
        // This comes first, because parsing the forwarded head overwrites `fields`.
        for index in 0..<head.fieldCount { checkAsCachingField(fields[index].value, source) }
        checkForwarded(head, method, source)
        checkBody(
            UnsafeMutableRawBufferPointer(rebasing: message[head.byteCount...]), head.traits.framing, from: .backend)
    }
}

private func checkForwarded(_ head: ResponseHead, _ method: HTTPMethod, _ source: UnsafeRawBufferPointer) {
    let framing = head.traits.framing == .untilClose ? .chunked : head.traits.framing
    let settings = ResponseHeadWriteOptions(
        framing: framing, announcesClose: false, clientVersion: .http11,
        date: HTTPDate(WallTime(millisecondsSince1970: 0)))
    let written = ResponseHeadWriter.write(head, of: source, fields: fields, settings: settings, into: headBuffer)
    guard let written else { fatalError("the forwarded head is more than three times as long") }
    let forwarded = UnsafeRawBufferPointer(rebasing: headBuffer[..<written])
    var progress = HeadParseProgress()
    switch ResponseParser.parse(forwarded, to: method, fields: fields, progress: &progress) {
    case .complete(let reparsed):
        check(reparsed.byteCount == written, "the forwarded head has trailing bytes")
        check(reparsed.traits.status == head.traits.status, "forwarding changed the status")
        check(
            reparsed.traits.framing == framing,
            "forwarding changed the framing: \(reparsed.traits.framing), not \(framing)")
    case .invalid(.headTooLarge), .invalid(.tooManyFields):
        break
    case .invalid(let error):
        fatalError("forwarded an invalid head: \(error)")
    case .incomplete:
        fatalError("forwarded an incomplete head")
    }
}

private func checkAsCachingField(_ value: HeadByteRange, _ source: UnsafeRawBufferPointer) {
    var directives = CacheDirectives()
    directives.parse(value, of: source)
    directives.parseTargeted(value, of: source)
    check(0...CacheDirectives.maxDeltaSeconds ~= directives.maxAge ?? 0, "max-age is out of range")
    let seconds = HTTPDate.seconds(in: UnsafeRawBufferPointer(rebasing: source[value.range]))
    check(seconds ?? 0 <= 253_402_300_800, "a date is after the year 9999")
}
